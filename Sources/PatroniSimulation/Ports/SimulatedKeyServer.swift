// A member's connection to the model DCS. Requests take time, can be lost, and are abandoned at their deadline.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

/// The DCS servers as seen from one member.
struct SimulatedKeyServer: KeyServer {
    let world: SimulationWorld
    let agentProcessID: Int

    let dcsType = "etcd3"
    let capabilities = DCSCapabilities.transactions
    let supportsCacheValidation = true
    var serverSwitchCount: Int { agentProcess.dcsLink.serverSwitchCount }
    var dcsLeaderTerm: Int { trustsSingleServer ? 0 : agentProcess.dcsLink.electionCount }
    var agentProcess: SimulatedAgentProcess { world.agentProcesses[agentProcessID] }

    /// Whether this run has the injected bug that makes the client trust any single DCS server without a quorum.
    private var trustsSingleServer: Bool { world.plan.injectedBug == .trustsSingleDCSServer }
    private var quorumReadConsistency: ModelConsistency { trustsSingleServer ? .anyServer : .quorum }

    static let timeoutFailure = DCSError(.unreachable, "no answer in time")
    private static let quotaFailure = DCSError(.unavailable, "etcdserver: mvcc: database space exceeded")

    /// Sends an operation to the model DCS. If no response arrives by the deadline, it might or might not have been
    /// applied.
    private func request<Value: Sendable>(
        _ audience: ModelConsistency = .quorum, by deadline: Moment, detour: Duration = .zero,
        _ operation: @escaping (inout ModelDCS, Moment) -> Value
    ) async throws(DCSError) -> ModelDCSResponse<Value> {
        let own = agentProcess
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        if audience == .quorum, world.isHung(own.dcsLink.serverIndex) { await timeOutAndSwitchServer(own, by: end) }
        let server = own.dcsLink.serverIndex
        // If the task is cancelled, it stops waiting for the response, but the request might still reach the DCS.
        let response: ModelDCSResponse<Value>? = await world.waitUnlessCancelled(own, otherwise: nil) { number in
            world.sendToDCS(from: own.memberIndex, by: end, detour: detour) { [world] arrived in
                guard arrived else {
                    return world.resumeTask(in: own, waitID: number, returning: ModelDCSResponse<Value>?.none)
                }
                let response = world.response(of: server, for: audience, operation)
                world.sendFromDCS(to: own.memberIndex, by: end) { arrived in
                    world.resumeTask(
                        in: own, waitID: number, returning: arrived ? ModelDCSResponse<Value>?.some(response) : nil)
                }
            }
        }
        guard let response else { throw Self.timeoutFailure }
        own.dcsLink.observeTerm(response.term)
        return response
    }

    /// Simulates a request to a hung DCS server: waits until the attempt times out, then switches to the next server.
    private func timeOutAndSwitchServer(_ own: SimulatedAgentProcess, by end: Moment) async {
        let server = own.dcsLink.serverIndex
        let attemptDeadline = min(end, world.now + max(.seconds(1), (end - world.now) / DCSServerSelection.serverCount))
        await world.sleep(own, until: attemptDeadline)
        if !Task.isCancelled { own.dcsLink.switchServer(from: server) }
    }

    // MARK: Sessions

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        let grant = try await request(by: deadline) { [world] dcs, now in
            world.dcsFaults.isFull
                ? nil : SessionGrant(id: dcs.grantSession(ttl, at: now), validity: ttl, revision: nil)
        }.value
        guard let grant else { throw Self.quotaFailure }
        return grant
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        let response = try await request(.raftLeader, by: deadline) { dcs, now in
            (ttl: dcs.keepAlive(id, at: now), leads: dcs.cluster.leader?.session == id)
        }
        if response.value.ttl != nil, response.value.leads {
            world.fireTriggers(.leaderLockRenewed(agentProcess.memberIndex))
        }
        return response.value.ttl.map { SessionGrant(id: id, validity: $0, revision: response.revision) }
    }

    // MARK: Keys

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        try await request(isNewest ? quorumReadConsistency : .anyServer, by: deadline) { dcs, _ in dcs.read() }.value
    }

    func checkForChanges(after revision: Int64, isUrgent: Bool, by deadline: Moment) async throws(DCSError)
        -> KeyChangeCheck
    {
        try await request(quorumReadConsistency, by: deadline) { dcs, _ in dcs.checkForChanges(after: revision) }.value
    }

    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        let (world, member) = (world, agentProcess.memberIndex)
        let isDelayable = [
            ClusterKey.failover, ClusterKey.configuration, ClusterKey.sync, ClusterKey.successors, ClusterKey.restore,
            ClusterKey.upgrade, ClusterKey.operation,
        ]
        .contains(
            write.conditionKey)
        defer { fireTriggers(write) }
        let written = try await request(
            by: deadline, detour: isDelayable ? world.dcsFaults.writeDelayByMember[member] ?? .zero : .zero
        ) {
            dcs, _ -> KeyWriteResult? in
            let addsData = write.operations.contains { if case .put = $0 { true } else { false } }
            if world.dcsFaults.isFull, addsData { return nil }
            let old = dcs.cluster.sync
            let written = dcs.write(write)
            if case .applied = written, write.operations.last == .delete(ClusterKey.leader),
                dcs.cluster.failover?.isSwitchover == true
            {
                world.invariantChecker.switchoverCheck.recordRelease(by: member, world)
            }
            if write.conditionKey == ClusterKey.sync, !dcs.cluster.sync.standbys.allSatisfy(old.hasStandby) {
                world.fireTriggers(.syncStandbyAdded(member))
            }
            return written
        }.value
        guard let written else { throw Self.quotaFailure }
        if case .applied = written, case .put(ClusterKey.leader, _, _)? = write.operations.first {
            world.fireTriggers(.leaderLockAcquired(member))
        }
        return written
    }

    /// Starts the faults that are waiting for this kind of DCS write, whether or not the write's response arrives.
    private func fireTriggers(_ write: KeyWrite) {
        if write.conditionKey == ClusterKey.sync || write.conditionKey == ClusterKey.successors {
            world.fireTriggers(.syncKeyWritten(agentProcess.memberIndex))
        }
        if write.operations.last == .delete(ClusterKey.leader) {
            world.fireTriggers(.leaderLockReleased(agentProcess.memberIndex))
        }
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyWatchMessage) -> Bool
    ) async throws(DCSError) {
        let (world, own) = (world, agentProcess)
        let server = own.dcsLink.serverIndex
        let number = try await request(.anyServer, by: deadline) { dcs, _ in
            let number = own.watchStream.begin(at: server)
            world.send([.established, .events(dcs.events(from: revision))], to: own)
            return number
        }.value
        while let message = await world.nextMessage(own, of: number) { if !take(message) { return } }
        throw Self.timeoutFailure
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) async { agentProcess.dcsTimings = timings }
    func close() async {}
}

/// The server side of a member's watch, and the messages in transit to the client.
struct SimulatedWatchStream {
    /// The sequence number of the stream. Messages of earlier streams are not read.
    private(set) var sequenceNumber = 0
    private(set) var isOpen = false
    /// The DCS server that serves the stream.
    private(set) var dcsServerIndex = 0
    /// Whether the stream is blocked because a watch message could not be delivered. No further messages arrive until
    /// the connection is closed.
    var isStuck = false
    /// When the last message in transit arrives.
    var lastArrival = Moment(nanoseconds: 0)
    private var inbox: [KeyWatchMessage] = []
    /// The wait ID of the task that is waiting for the next message, if there is one.
    private var readerWaitID: Int?

    mutating func begin(at server: Int) -> Int {
        sequenceNumber += 1
        self.dcsServerIndex = server
        (isOpen, isStuck, inbox, readerWaitID) = (true, false, [], nil)
        return sequenceNumber
    }

    /// Queues the messages. Returns the wait ID of the task that is waiting for a message, so that the caller can
    /// wake it.
    mutating func receive(_ messages: [KeyWatchMessage]) -> Int? {
        inbox += messages
        return readerWaitID.take()
    }

    /// Closes the connection. Returns the wait ID of the task that is waiting for a message, so that the caller
    /// can wake it.
    mutating func end() -> Int? {
        isOpen = false
        return readerWaitID.take()
    }

    mutating func next() -> KeyWatchMessage? { inbox.isEmpty ? nil : inbox.removeFirst() }
    mutating func registerReader(_ waitID: Int) { readerWaitID = waitID }
}

extension SimulationWorld {
    /// Sends messages on one stream, preserving their order.
    func send(_ messages: [KeyWatchMessage], to life: SimulatedAgentProcess) {
        guard network.isOpen(from: .dcs, to: .member(life.memberIndex)), !life.watchStream.isStuck else {
            life.watchStream.isStuck = true
            return
        }
        let number = life.watchStream.sequenceNumber
        life.watchStream.lastArrival = max(
            life.watchStream.lastArrival, now + oneWayLatency(from: .dcs, to: .member(life.memberIndex)))
        schedule(at: life.watchStream.lastArrival) {
            life.runOrDeferWhileFrozen {
                guard !life.isDead, life.watchStream.sequenceNumber == number else { return }
                if let waitID = life.watchStream.receive(messages) {
                    self.resumeTask(in: life, waitID: waitID, returning: ())
                }
            }
        }
    }

    /// Returns the next message, or nil if the stream has ended.
    func nextMessage(_ life: SimulatedAgentProcess, of number: Int) async -> KeyWatchMessage? {
        while !life.isDead, !Task.isCancelled, life.watchStream.sequenceNumber == number {
            if let message = life.watchStream.next() { return message }
            guard life.watchStream.isOpen else { return nil }
            await waitUnlessCancelled(life, otherwise: ()) { life.watchStream.registerReader($0) }
        }
        return nil
    }

    /// Closes each blocked watch stream whose DCS server is reachable again, so that the client reconnects.
    func closeStuckWatches() {
        for member in members {
            guard let life = member.agentProcess, !life.isDead, life.watchStream.isStuck, !dcsFaults.isDown,
                !isHung(life.watchStream.dcsServerIndex),
                network.isOpen(from: .dcs, to: .member(member.index)),
                network.isOpen(from: .member(member.index), to: .dcs)
            else { continue }
            let number = life.watchStream.sequenceNumber
            schedule(after: random.duration(.milliseconds(10)...(.seconds(1)))) {
                guard !life.isDead, life.watchStream.sequenceNumber == number else { return }
                life.runOrDeferWhileFrozen {
                    if let waitID = life.watchStream.end() { self.resumeTask(in: life, waitID: waitID, returning: ()) }
                }
            }
        }
    }
}
