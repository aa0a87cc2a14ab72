// A DCS client wrapper that reports a cluster as empty only after verifying that the cluster's keys do not exist at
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

/// Makes the DCS appear unavailable to the agent while it is uncertain where the cluster's keys are stored. During that
/// time the agent does not bootstrap, promote or become the leader, and replicas keep serving reads.
actor ClusterPathGuard: DCSClient {
    /// Inspects the data directory and the other possible locations of the cluster's keys.
    typealias Search = @Sendable () async -> (directory: DataDirectory, places: [AlternateLocation])

    /// The minimum intervals between two searches and between two identical log messages.
    private static let intervals: (asking: Duration, telling: Duration) = (.seconds(5), .seconds(60))

    private nonisolated let inner: any DCSClient
    private let configuredLocation: String
    private let memberName: MemberName
    private let search: Search
    private let time: any TimeSource
    private let logger: Logger
    private var isLocationVerified = false
    private var searchResult: PendingValue<(home: ClusterLocation, text: String?)>?
    private var searchedAt: Moment?
    private var isSearching = false
    private var lastLogged: (text: String, at: Moment)?

    /// Wraps the DCS client `inner`. `configuredLocation` describes the configured location of the cluster's keys, for
    /// use in messages.
    init(
        _ inner: any DCSClient, configuredLocation: String, memberName: MemberName, time: any TimeSource,
        logger: Logger,
        search: @escaping Search
    ) {
        self.inner = inner
        self.configuredLocation = configuredLocation
        self.memberName = memberName
        self.time = time
        self.logger = logger
        self.search = search
    }

    init(_ inner: any DCSClient, of member: AgentConfiguration, time: any TimeSource, logger: Logger) {
        let places = OtherLocationScanner(member, time: time)
        let binaries = PostgresBinaries(
            binDirectory: member.postgres.binDirectory, programNames: member.postgres.binaryNames)
        let reader = ControlDataReader(
            dataDirectory: member.postgres.dataDirectory, binaries: binaries, time: time)
        self.init(
            inner, configuredLocation: places.configuredLocation, memberName: member.name, time: time, logger: logger
        ) {
            (await reader.inspect(by: time.now + .seconds(5)), await places.scan())
        }
    }

    // MARK: Reading

    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        let cluster = try await inner.readCluster(by: deadline)
        if isLocationVerified || !ClusterLocation.needsCheck(cluster) { return cluster }
        // Read again without the client's cache, which might lack keys that other members have written.
        return try await readLatestCluster(by: deadline)
    }

    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        let cluster = try await inner.readLatestCluster(by: deadline)
        if isLocationVerified { return cluster }
        if ClusterLocation.needsCheck(cluster) { try await verifyLocation(by: deadline) }
        isLocationVerified = true
        return cluster
    }

    private func verifyLocation(by deadline: Moment) async throws(DCSError) {
        let response = currentSearch()
        guard let (home, text) = await response.value(by: deadline, time: time) else {
            throw DCSError(
                .unavailable, "there is no cluster in \(configuredLocation), and other places are asked for it")
        }
        guard let text else { return }
        logResult(text, home)
        switch home {
        case .here, .moved: return
        case .elsewhere, .unknown: throw DCSError(.unavailable, text)
        }
    }

    /// Returns the running or recently finished search, or starts a new one.
    private func currentSearch() -> PendingValue<(home: ClusterLocation, text: String?)> {
        let isFresh = searchedAt.map { time.now - $0 < Self.intervals.asking } ?? false
        if let searchResult, isSearching || isFresh { return searchResult }
        let response = PendingValue<(home: ClusterLocation, text: String?)>()
        (self.searchResult, isSearching) = (response, true)
        Task {
            let (directory, places) = await search()
            let home = ClusterLocation.find(directory, places, me: memberName)
            (isSearching, searchedAt) = (false, time.now)
            response.resolve((home, home.text(directory, here: configuredLocation)))
        }
        return response
    }

    private func logResult(_ text: String, _ home: ClusterLocation) {
        if let lastLogged, lastLogged.text == text, time.now - lastLogged.at < Self.intervals.telling { return }
        lastLogged = (text, time.now)
        if case .moved = home { logger.warning("\(text)") } else { logger.critical("\(text)") }
    }

    // MARK: Forwarded operations

    nonisolated var dcsType: String { inner.dcsType }
    nonisolated var capabilities: DCSCapabilities { inner.capabilities }
    nonisolated var changes: AsyncStream<DCSChange> { inner.changes }

    nonisolated func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        await inner.acquireLeader(by: deadline)
    }
    nonisolated func renewLeader(
        reporting status: ClusterStatus?, by deadline: Moment
    ) async -> LeaderLockResponse { await inner.renewLeader(reporting: status, by: deadline) }
    nonisolated func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        await inner.releaseLeader(position: position, by: deadline)
    }
    nonisolated func takeOver(
        _ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse { await inner.takeOver(sync, ifVersion: ifVersion, by: deadline) }
    nonisolated func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await inner.takeOver(from: leader, writing: successors, ifVersion: ifVersion, by: deadline)
    }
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
    nonisolated func apply(_ timings: DCSTimings) async { await inner.apply(timings) }
    nonisolated func close() async { await inner.close() }
}
