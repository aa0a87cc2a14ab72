// A DCS wrapper that withholds an apparently empty cluster until it has verified that the cluster does not exist at
// another location.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport

/// While the location of the cluster's keys is uncertain, the DCS appears unavailable to the agent. The agent therefore
/// does not bootstrap, promote or become the leader, and replicas keep serving reads.
actor HomeSeekingStore: ConfigurationStore {
    /// Inspects the data directory and the other possible locations of the cluster's keys.
    typealias Search = @Sendable () async -> (directory: DataDirectory, places: [OtherPlace])

    /// The minimum intervals between two searches and between two identical log messages.
    private static let pauses: (asking: Duration, telling: Duration) = (.seconds(5), .seconds(60))

    private nonisolated let inner: any ConfigurationStore
    private let here: String
    private let me: MemberName
    private let search: Search
    private let time: any TimeSource
    private let logger: Logger
    private var isHome = false
    private var answer: PendingAnswer<(home: ClusterHome, text: String?)>?
    private var askedAt: Moment?
    private var isSearching = false
    private var told: (text: String, at: Moment)?

    /// `here` is the configured location, for use in messages.
    init(
        _ inner: any ConfigurationStore, here: String, me: MemberName, time: any TimeSource, logger: Logger,
        search: @escaping Search
    ) {
        self.inner = inner
        self.here = here
        self.me = me
        self.time = time
        self.logger = logger
        self.search = search
    }

    init(_ inner: any ConfigurationStore, of member: AgentConfiguration, time: any TimeSource, logger: Logger) {
        let places = OtherPlaces(member, time: time)
        let programs = PostgresPrograms(
            binDirectory: member.postgres.binDirectory, programNames: member.postgres.programNames)
        let reader = ControlDataReader(
            dataDirectory: member.postgres.dataDirectory, programs: programs, time: time)
        self.init(inner, here: places.here, me: member.name, time: time, logger: logger) {
            (await reader.inspect(by: time.now + .seconds(5)), await places.look())
        }
    }

    // MARK: Reading

    func readCluster(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        let cluster = try await inner.readCluster(by: deadline)
        if isHome || !ClusterHome.isInQuestion(cluster) { return cluster }
        // The cache might lack keys that other members have written.
        return try await readNewest(by: deadline)
    }

    func readNewest(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        let cluster = try await inner.readNewest(by: deadline)
        if isHome { return cluster }
        if ClusterHome.isInQuestion(cluster) { try await findHome(by: deadline) }
        isHome = true
        return cluster
    }

    private func findHome(by deadline: Moment) async throws(StoreFailure) {
        let answer = ask()
        guard let (home, text) = await answer.value(by: deadline, time: time) else {
            throw StoreFailure(.unavailable, "there is no cluster in \(here), and other places are asked for it")
        }
        guard let text else { return }
        tell(text, home)
        switch home {
        case .here, .moved: return
        case .elsewhere, .unknown: throw StoreFailure(.unavailable, text)
        }
    }

    /// Returns the running or recently finished search, or starts a new one.
    private func ask() -> PendingAnswer<(home: ClusterHome, text: String?)> {
        let isFresh = askedAt.map { time.now - $0 < Self.pauses.asking } ?? false
        if let answer, isSearching || isFresh { return answer }
        let answer = PendingAnswer<(home: ClusterHome, text: String?)>()
        (self.answer, isSearching) = (answer, true)
        Task {
            let (directory, places) = await search()
            let home = ClusterHome.find(directory, places, me: me)
            (isSearching, askedAt) = (false, time.now)
            answer.give((home, home.text(directory, here: here)))
        }
        return answer
    }

    private func tell(_ text: String, _ home: ClusterHome) {
        if let told, told.text == text, time.now - told.at < Self.pauses.telling { return }
        told = (text, time.now)
        if case .moved = home { logger.warning("\(text)") } else { logger.critical("\(text)") }
    }

    // MARK: Forwarded operations

    nonisolated var kind: String { inner.kind }
    nonisolated var abilities: StoreAbilities { inner.abilities }
    nonisolated var changes: AsyncStream<StoreChange> { inner.changes }

    nonisolated func acquireLeader(by deadline: Moment) async -> LeaderKeyAnswer {
        await inner.acquireLeader(by: deadline)
    }
    nonisolated func renewLeader(
        reporting status: ClusterStatus?, by deadline: Moment
    ) async -> LeaderKeyAnswer { await inner.renewLeader(reporting: status, by: deadline) }
    nonisolated func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        await inner.releaseLeader(position: position, by: deadline)
    }
    nonisolated func takeOver(
        _ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderKeyAnswer { await inner.takeOver(sync, ifVersion: ifVersion, by: deadline) }
    nonisolated func succeed(
        _ leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderKeyAnswer { await inner.succeed(leader, writing: successors, ifVersion: ifVersion, by: deadline) }
    nonisolated func writeSuccessors(
        _ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeSuccessors(list, ifVersion: ifVersion, by: deadline) }
    nonisolated func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await inner.publishMember(value, by: deadline)
    }
    nonisolated func removeMember(by deadline: Moment) async -> WriteOutcome {
        await inner.removeMember(by: deadline)
    }
    nonisolated func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        await inner.writeStatus(status, by: deadline)
    }
    nonisolated func writeHistory(
        _ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeHistory(history, over: last, by: deadline) }
    nonisolated func claimTimeline(
        _ timeline: Timeline, after last: Timeline?, by deadline: Moment
    ) async -> WriteOutcome { await inner.claimTimeline(timeline, after: last, by: deadline) }
    nonisolated func writeUpgrade(
        _ plan: MajorUpgrade, over last: MajorUpgrade?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeUpgrade(plan, over: last, by: deadline) }
    nonisolated func writeFailsafe(
        _ members: [MemberName: String], by deadline: Moment
    ) async -> WriteOutcome { await inner.writeFailsafe(members, by: deadline) }
    nonisolated func writeFailover(
        _ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeFailover(request, ifVersion: ifVersion, by: deadline) }
    nonisolated func writeConfiguration(
        _ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeConfiguration(values, ifVersion: ifVersion, by: deadline) }
    nonisolated func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await inner.restoreConfiguration(values, by: deadline)
    }
    nonisolated func writeSync(
        _ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeSync(state, ifVersion: ifVersion, by: deadline) }
    nonisolated func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        await inner.claimInitialize(by: deadline)
    }
    nonisolated func writeInitialize(
        _ identifier: SystemIdentifier, by deadline: Moment
    ) async -> WriteOutcome { await inner.writeInitialize(identifier, by: deadline) }
    nonisolated func cancelInitialize(by deadline: Moment) async -> WriteOutcome {
        await inner.cancelInitialize(by: deadline)
    }
    nonisolated func deleteCluster(by deadline: Moment) async -> WriteOutcome {
        await inner.deleteCluster(by: deadline)
    }
    nonisolated func use(_ timings: StoreTimings) async { await inner.use(timings) }
    nonisolated func close() async { await inner.close() }
}
