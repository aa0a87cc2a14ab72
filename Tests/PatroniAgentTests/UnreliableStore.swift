// The real embedded store behind a bad line: slow, silent, or losing what comes back.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// What the line does to requests.
enum Line: Sendable {
    case healthy
    case slow(Duration)
    /// Like ``slow(_:)``, but a request with less time fails.
    case needs(Duration)
    /// The leader lock is released immediately, but the response takes a second.
    case delaysReleaseResponse
    /// Nothing gets through.
    case silent
    /// Requests for the leader key get through, their answers don't.
    case losesLeaderAnswers
    /// While a request for the leader key is on its way somebody leads, writes this history and is gone again.
    case isOvertaken(TimelineHistory)
}

final class UnreliableStore: DCSClient {
    private let store: any DCSClient
    private let time = VirtualTime.current
    private let state = Mutex(Line.healthy)
    private let server: ModelServer
    private let released = Mutex<[ModelServer.Kind]>([])

    /// `server`: that of the agent which asks this store.
    init(_ store: any DCSClient, beside server: ModelServer) {
        self.store = store
        self.server = server
    }

    /// What the server was each time its agent gave the leader key away.
    var kindsAtRelease: [ModelServer.Kind] { released.withLock { $0 } }

    var line: Line {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }

    private let noAnswer = DCSError(.unreachable, "no answer")

    private func through<Value: Sendable>(
        _ deadline: Moment, lost: Value, isLeader: Bool = false, _ work: () async -> Value
    ) async -> Value {
        switch line {
        case .healthy, .delaysReleaseResponse: return await work()
        case .slow(let delay):
            await time.sleep(until: time.now + delay)
            return await work()
        case .needs(let delay):
            let end = time.now + delay
            await time.sleep(until: min(end, deadline))
            return end > deadline ? lost : await work()
        case .silent:
            await time.sleep(until: deadline)
            return lost
        case .isOvertaken(let history):
            if isLeader {
                let last = try? await store.readLatestCluster(by: deadline).history
                _ = await store.writeHistory(history, over: last, by: deadline)
                line = .healthy
            }
            return await work()
        case .losesLeaderAnswers:
            let answer = await work()
            guard isLeader else { return answer }
            await time.sleep(until: deadline)
            return lost
        }
    }

    private func write(_ deadline: Moment, _ work: () async -> WriteOutcome) async -> WriteOutcome {
        await through(deadline, lost: .unknown(noAnswer), work)
    }

    var dcsType: String { store.dcsType }
    var capabilities: DCSCapabilities { store.capabilities }
    var changes: AsyncStream<DCSChange> { store.changes }

    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        let result = await through(deadline, lost: Result<Cluster, DCSError>.failure(noAnswer)) {
            do throws(DCSError) { return .success(try await store.readCluster(by: deadline)) } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }
    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        try await readCluster(by: deadline)
    }
    func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        await through(deadline, lost: .unknown(noAnswer), isLeader: true) { await store.acquireLeader(by: deadline) }
    }
    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderLockResponse {
        await through(deadline, lost: .unknown(noAnswer), isLeader: true) {
            await store.renewLeader(reporting: status, by: deadline)
        }
    }
    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        let kind = await server.kind
        released.withLock { $0.append(kind) }
        let outcome = await write(deadline) { await store.releaseLeader(position: position, by: deadline) }
        if case .delaysReleaseResponse = line { await time.sleep(until: time.now + .seconds(1)) }
        return outcome
    }
    func takeOver(_ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment) async -> LeaderLockResponse {
        await through(deadline, lost: .unknown(noAnswer), isLeader: true) {
            await store.takeOver(sync, ifVersion: ifVersion, by: deadline)
        }
    }
    func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await through(deadline, lost: .unknown(noAnswer), isLeader: true) {
            await store.takeOver(from: leader, writing: successors, ifVersion: ifVersion, by: deadline)
        }
    }
    func writeSuccessors(_ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeSuccessors(list, ifVersion: ifVersion, by: deadline) }
    }
    func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.publishMember(value, by: deadline) }
    }
    func removeMember(by deadline: Moment) async -> WriteOutcome { await store.removeMember(by: deadline) }
    func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeStatus(status, by: deadline) }
    }
    func claimTimeline(_ timeline: Timeline, after last: Timeline?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.claimTimeline(timeline, after: last, by: deadline) }
    }
    func writeHistory(_ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment) async
        -> WriteOutcome
    {
        await write(deadline) { await store.writeHistory(history, over: last, by: deadline) }
    }
    func write<Value: OperationKeyValue>(_ value: Value, over last: Value?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.write(value, over: last, by: deadline) }
    }
    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeFailsafe(members, by: deadline) }
    }
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeFailover(request, ifVersion: ifVersion, by: deadline) }
    }
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeConfiguration(values, ifVersion: ifVersion, by: deadline) }
    }
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.restoreConfiguration(values, by: deadline) }
    }
    func writeSync(_ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeSync(state, ifVersion: ifVersion, by: deadline) }
    }
    func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.claimInitialize(by: deadline) }
    }
    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.writeInitialize(identifier, by: deadline) }
    }
    func cancelInitialize(by deadline: Moment) async -> WriteOutcome {
        await write(deadline) { await store.cancelInitialize(by: deadline) }
    }
    func deleteCluster(by deadline: Moment) async -> WriteOutcome { await store.deleteCluster(by: deadline) }
    func apply(_ timings: DCSTimings) async { await store.apply(timings) }
    func close() async { await store.close() }
}
