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

/// A DCS client wrapper whose reads fail if the configured location looks empty and the cluster's keys might exist at
/// another location. While reads fail, the agent does not bootstrap, promote or become the leader, and replicas keep
/// serving reads.
actor ClusterPathGuard: DCSClient {
    /// Inspects the data directory and the other possible locations of the cluster's keys.
    typealias LocationSearch = @Sendable () async -> (directory: DataDirectoryState, places: [AlternateDCSLocation])

    /// The minimum time between two searches for the cluster's keys (`asking`), and between two identical log messages
    /// (`telling`).
    private static let searchAndLogIntervals: (asking: Duration, telling: Duration) = (.seconds(5), .seconds(60))

    private nonisolated let wrappedClient: any DCSClient
    private let configuredLocation: String
    private let memberName: MemberName
    private let searchAlternateLocations: LocationSearch
    private let rotationGuard: MissedRotationGuard?
    private let time: any TimeSource
    private let logger: Logger
    private var isLocationVerified = false
    private var searchResult: PendingValue<(home: ClusterDCSLocation, text: String?)>?
    private var searchedAt: Moment?
    private var isSearching = false
    private var lastLogged: (text: String, at: Moment)?

    /// Wraps a DCS client. `configuredLocation` describes where the configuration expects the cluster's keys, for use
    /// in messages.
    init(
        _ wrappedClient: any DCSClient, configuredLocation: String, memberName: MemberName, time: any TimeSource,
        logger: Logger, rotationGuard: MissedRotationGuard? = nil,
        searchAlternateLocations: @escaping LocationSearch
    ) {
        self.wrappedClient = wrappedClient
        self.configuredLocation = configuredLocation
        self.memberName = memberName
        self.rotationGuard = rotationGuard
        self.time = time
        self.logger = logger
        self.searchAlternateLocations = searchAlternateLocations
    }

    init(
        _ wrappedClient: any DCSClient, of member: AgentConfiguration, loader: ConfigurationLoader,
        time: any TimeSource, logger: Logger
    ) {
        let places = AlternateLocationScanner(member, time: time)
        let binaries = PostgresBinaries(
            binDirectory: member.postgres.binDirectory, programNames: member.postgres.binaryNames)
        let reader = ControlDataReader(
            dataDirectory: member.postgres.dataDirectory, binaries: binaries, time: time)
        self.init(
            wrappedClient, configuredLocation: places.configuredLocation, memberName: member.name, time: time,
            logger: logger, rotationGuard: MissedRotationGuard(name: member.name, scope: member.scope, loader: loader)
        ) {
            (await reader.inspect(by: time.now + .seconds(5)), await places.scan())
        }
    }

    // MARK: Reading

    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        let cluster = try await read(bypassingCache: false, by: deadline)
        if isLocationVerified || !ClusterDCSLocation.needsSearchOfAlternateLocations(cluster) { return cluster }
        // Read again without the client's cache, which might lack keys that other members have written.
        return try await readLatestCluster(by: deadline)
    }

    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        let cluster = try await read(bypassingCache: true, by: deadline)
        if isLocationVerified { return cluster }
        if ClusterDCSLocation.needsSearchOfAlternateLocations(cluster) { try await verifyLocation(by: deadline) }
        isLocationVerified = true
        return cluster
    }

    private func read(bypassingCache: Bool, by deadline: Moment) async throws(DCSError) -> Cluster {
        let cluster: Cluster
        do throws(DCSError) {
            cluster =
                bypassingCache
                ? try await wrappedClient.readLatestCluster(by: deadline)
                : try await wrappedClient.readCluster(by: deadline)
        } catch { throw await rotationGuard?.explaining(error) ?? error }
        try await rotationGuard?.check(cluster, by: deadline)
        return cluster
    }

    private func verifyLocation(by deadline: Moment) async throws(DCSError) {
        let response = currentSearch()
        guard let (clusterLocation, text) = await response.value(by: deadline, time: time) else {
            throw DCSError(
                .unavailable,
                """
                no cluster found in \(configuredLocation); still checking whether the cluster is stored elsewhere, to \
                avoid creating a duplicate cluster
                """)
        }
        guard let text else { return }
        logClusterLocation(text, clusterLocation)
        switch clusterLocation {
        case .atConfiguredLocation, .moved: return
        case .atAlternateLocation, .alternateLocationUnreachable: throw DCSError(.unavailable, text)
        }
    }

    /// Returns the running or recently finished search, or starts a new one.
    private func currentSearch() -> PendingValue<(home: ClusterDCSLocation, text: String?)> {
        let isFresh = searchedAt.map { time.now - $0 < Self.searchAndLogIntervals.asking } ?? false
        if let searchResult, isSearching || isFresh { return searchResult }
        let response = PendingValue<(home: ClusterDCSLocation, text: String?)>()
        (self.searchResult, isSearching) = (response, true)
        Task {
            let (directory, places) = await searchAlternateLocations()
            let clusterLocation = ClusterDCSLocation.locateCluster(owning: directory, among: places, me: memberName)
            (isSearching, searchedAt) = (false, time.now)
            response.resolve(
                (clusterLocation, clusterLocation.operatorMessage(directory, configuredLocation: configuredLocation)))
        }
        return response
    }

    private func logClusterLocation(_ text: String, _ clusterLocation: ClusterDCSLocation) {
        if let lastLogged, lastLogged.text == text, time.now - lastLogged.at < Self.searchAndLogIntervals.telling {
            return
        }
        lastLogged = (text, time.now)
        if case .moved = clusterLocation { logger.warning("\(text)") } else { logger.critical("\(text)") }
    }

    // MARK: Forwarded operations

    nonisolated var dcsType: String { wrappedClient.dcsType }
    nonisolated var capabilities: DCSCapabilities { wrappedClient.capabilities }
    nonisolated var changes: AsyncStream<DCSChange> { wrappedClient.changes }

    nonisolated func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        await wrappedClient.acquireLeader(by: deadline)
    }
    nonisolated func renewLeader(
        reporting status: ClusterStatus?, by deadline: Moment
    ) async -> LeaderLockResponse { await wrappedClient.renewLeader(reporting: status, by: deadline) }
    nonisolated func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.releaseLeader(position: position, by: deadline)
    }
    nonisolated func takeOver(
        _ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse { await wrappedClient.takeOver(sync, ifVersion: ifVersion, by: deadline) }
    nonisolated func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await wrappedClient.takeOver(from: leader, writing: successors, ifVersion: ifVersion, by: deadline)
    }
    nonisolated func writeSuccessors(
        _ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeSuccessors(list, ifVersion: ifVersion, by: deadline) }
    nonisolated func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.publishMember(value, by: deadline)
    }
    nonisolated func removeMember(by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.removeMember(by: deadline)
    }
    nonisolated func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.writeStatus(status, by: deadline)
    }
    nonisolated func writeHistory(
        _ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeHistory(history, over: last, by: deadline) }
    nonisolated func claimTimeline(
        _ timeline: Timeline, after last: Timeline?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.claimTimeline(timeline, after: last, by: deadline) }
    nonisolated func write<Value: OperationKeyValue>(
        _ value: Value, over last: Value?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.write(value, over: last, by: deadline) }
    nonisolated func writeFailsafe(
        _ members: [MemberName: String], by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeFailsafe(members, by: deadline) }
    nonisolated func writeFailover(
        _ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeFailover(request, ifVersion: ifVersion, by: deadline) }
    nonisolated func writeConfiguration(
        _ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeConfiguration(values, ifVersion: ifVersion, by: deadline) }
    nonisolated func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.restoreConfiguration(values, by: deadline)
    }
    nonisolated func writeSync(
        _ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeSync(state, ifVersion: ifVersion, by: deadline) }
    nonisolated func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.claimInitialize(by: deadline)
    }
    nonisolated func writeInitialize(
        _ identifier: SystemIdentifier, by deadline: Moment
    ) async -> WriteOutcome { await wrappedClient.writeInitialize(identifier, by: deadline) }
    nonisolated func cancelInitialize(by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.cancelInitialize(by: deadline)
    }
    nonisolated func deleteCluster(by deadline: Moment) async -> WriteOutcome {
        await wrappedClient.deleteCluster(by: deadline)
    }
    nonisolated func apply(_ timings: DCSTimings) async { await wrappedClient.apply(timings) }
    nonisolated func close() async { await wrappedClient.close() }
}
