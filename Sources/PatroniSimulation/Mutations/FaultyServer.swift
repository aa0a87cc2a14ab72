// A simulated PostgreSQL server with a deliberate bug in its behaviour or in the agent's control of it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Wraps a simulated PostgreSQL server and injects one ``InjectedBug`` into the operations that the bug affects.
struct FaultyServer: ServerMonitoring, PostmasterControl, ReplicationControl, SynchronousCommitControl {
    let inner: SimulatedServer
    let bug: InjectedBug

    /// A `ManagedServer` that routes monitoring, postmaster and replication calls through this wrapper, and all other
    /// calls directly to the simulated server.
    var managedServer: ManagedServer {
        var server = ManagedServer(inner)
        (server.monitor, server.postmaster, server.replication, server.synchronousCommit) = (self, self, self, self)
        return server
    }

    var changeEvents: AsyncStream<Void> { inner.changeEvents }

    // MARK: Injected bugs

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        var status = await inner.synchronousStatus(by: deadline)
        // Report the primary's LSN as zero, so that every replica appears to have caught up.
        if bug == .treatsReplicaAsCaughtUpTooEarly { status?.endOfWAL = .zero }
        return status
    }

    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async throws(JobFailure) {
        let isRunning = inner.world.postgresServers[inner.id].hasPostmaster
        if bug == .promotesWithWildcard, names.requiresStandby, isRunning,
            !inner.world.postgresServers.acceptsWrites(on: inner.id)
        {
            return try await inner.setSynchronousNames(.managedByAgent("*"), by: deadline)
        }
        let names = bug == .restartsWithoutStandbyNames && !isRunning ? .managedByAgent(nil) : names
        try await inner.setSynchronousNames(names, by: deadline)
    }

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        if bug == .releasesLockBeforeStop, mode != .immediate {
            _ = await inner.cancellableDelay(.seconds(10)...(.seconds(20)))
        }
        try await inner.stop(mode, by: deadline)
    }

    func stopForUpgrade(keepingWALSendersOf members: [MemberName]) async throws(JobFailure) {
        try await stopKeepingWALSenders(of: members, requestBy: nil)
    }

    func stopKeepingWALSenders(of members: [MemberName], requestBy: Moment?) async throws(JobFailure) {
        let (world, id) = (inner.world, inner.id)
        if bug == .handsOverWithoutCheckpoint {
            world.schedule(after: StopSupervision.stallTimeout) {
                for member in world.members {
                    world.postgresServers.terminateSenders(to: member.name, on: id, at: world.now)
                }
            }
        }
        try await stop(.fast, by: nil)
    }

    func isFenced() async -> Bool { bug == .crashesSlowShutdown ? false : await inner.isFenced() }

    func endOfWAL(by deadline: Moment) async -> LSN? { await inner.endOfWAL(by: deadline) }

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        if bug == .handsOverWithoutCheckpoint {
            return await inner.shutdownCheckpoint(by: deadline).map { _ in ShutdownCheckpoint(location: LSN(1)) }
        }
        if bug == .releasesLockBeforeStop, inner.world.postgresServers.acceptsWrites(on: inner.id) {
            return ShutdownCheckpoint(location: LSN(1))
        }
        return await inner.shutdownCheckpoint(by: deadline)
    }

    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        if bug == .reusesStaleElectionObservations, let since = inner.world.invariantChecker.leaderSince,
            inner.world.now - since > .seconds(60)
        {
            let name = inner.world.members[inner.member].name
            inner.world.mutateDCS { $0.deleteLeaderKey(ifHeldBy: name) }
            throw JobFailure("somebody has led since the members were asked")
        }
        guard bug == .promotesLate || bug == .ignoresCancellation else {
            return try await inner.promote(claim, by: deadline, onSignalled: onSignalled)
        }
        if bug == .promotesLate { _ = await inner.cancellableDelay(.seconds(5)...(.seconds(60))) }
        try await withUncancellableJobToken { () throws(JobFailure) in
            try await inner.promote(claim, by: deadline + .seconds(60), onSignalled: onSignalled)
        }
    }

    func start(_ start: StartupRole, timeout: Duration) async throws(JobFailure) {
        if bug == .startsAsynchronouslyWithoutDCS, inner.world.dcsFaults.isDown {
            inner.agentProcess.synchronousSettings.order(.managedByAgent(nil))
        }
        guard bug == .ignoresCancellation else { return try await inner.start(start, timeout: timeout) }
        try await withUncancellableJobToken { () throws(JobFailure) in try await inner.start(start, timeout: timeout) }
    }

    /// Runs `body` with a job token that is never cancelled and never expires.
    private func withUncancellableJobToken(_ body: () async throws(JobFailure) -> Void) async throws(JobFailure) {
        let result = await JobToken.$current.withValue(JobToken()) { await Result.of(body) }
        try result.get()
    }

    func suspend(onSignalled: @Sendable () async -> Void) async {
        if bug == .neverSuspendsPrimary { await onSignalled() } else { await inner.suspend(onSignalled: onSignalled) }
    }

    func resume(before end: Moment?) async -> Bool { await inner.resume(before: end) }

    func stopWALReceiver(by deadline: Moment) async throws(JobFailure) {
        let (world, id) = (inner.world, inner.id)
        let upstream = world.postgresServers[id].upstream
        if bug == .receivesWALAfterSealing { return }
        try await inner.stopWALReceiver(by: deadline)
        guard bug == .followsOldLeaderAfterSealing else { return }
        world.schedule(after: .milliseconds(100)) { world.postgresServers.follow(upstream, on: id, at: world.now) }
    }

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation {
        var observation = await inner.observe(leaderTimeline: leaderTimeline, by: deadline)
        if bug == .forgetsStandbyNamesAtAgentStart, observation.status.isPrimary,
            !inner.agentProcess.synchronousSettings.isKnown
        {
            inner.agentProcess.synchronousSettings.order(.configuredByOperator)
            try? await inner.write(names: nil)
        }
        if bug == .missesRunningServer, !inner.agentProcess.hasStartedServer { observation.status = .stopped }
        if bug == .trustsRebuiltLeader, inner.world.dcs.cluster.sync.standbys.isEmpty {
            observation.isUnconfirmedClone = false
        }
        return observation
    }

    // MARK: unchanged operations

    func readStatusForRESTAPI(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerStatusQueryResult {
        await inner.readStatusForRESTAPI(leaderTimeline: leaderTimeline, by: deadline)
    }
    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness { await inner.checkLiveness(by: deadline) }
    func isStorageWritable(by deadline: Moment) async -> Bool { await inner.isStorageWritable(by: deadline) }
    func hasRoom(by deadline: Moment) async -> Bool { await inner.hasRoom(by: deadline) }
    func isArchiverStalled() -> Bool { inner.isArchiverStalled() }
    func restartWALReceiver() async -> Bool { await inner.restartWALReceiver() }
    func checkSource() async -> SourceReport? { await inner.checkSource() }
    func checkHealth(members: [MemberName], _ freshness: Freshness) async -> MemberHealth {
        await inner.checkHealth(members: members, freshness)
    }
    func probeWrite(_ kind: WriteProbeKind, by deadline: Moment) async -> WriteReport? {
        await inner.probeWrite(kind, by: deadline)
    }
    func isServerRunning(onLeader leader: Member, silentSince: Moment, by deadline: Moment) async -> Bool {
        await inner.isServerRunning(onLeader: leader, silentSince: silentSince, by: deadline)
    }
    func isReachable(_ member: Member, by deadline: Moment) async -> Bool {
        await inner.isReachable(member, by: deadline)
    }
    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        await inner.history(of: timeline, by: deadline)
    }
    func checkpoint(by deadline: Moment) async throws(JobFailure) { try await inner.checkpoint(by: deadline) }
    func terminateWALSenders(of members: [MemberName]) async { await inner.terminateWALSenders(of: members) }
    func isShuttingDown() async -> Bool { await inner.isShuttingDown() }
    func isShutdownWaitingForSessions(ignoringWALSenders: Bool) async -> Bool {
        await inner.isShutdownWaitingForSessions(ignoringWALSenders: ignoringWALSenders)
    }
    nonisolated func limitArchiver(skipping limit: StopSupervision.ArchiverLimit) {
        inner.limitArchiver(skipping: limit)
    }
    func waitForExit() async { await inner.waitForExit() }
    func suspendSessions() async -> Bool { await inner.suspendSessions() }
    func resumeSessions() async { await inner.resumeSessions() }
    func hasRunningProcesses() async -> Bool { await inner.hasRunningProcesses() }
    func compareRecoverySettings(with upstream: Upstream, by deadline: Moment) async -> RecoverySettingsStatus {
        await inner.compareRecoverySettings(with: upstream, by: deadline)
    }
    func configuredUpstream() async -> Upstream { await inner.configuredUpstream() }
    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        try await inner.follow(upstream, restart: restart)
    }
    func resumeReplay(by deadline: Moment) async { await inner.resumeReplay(by: deadline) }
    func prewarm(_ replicas: [Member], by deadline: Moment) async { await inner.prewarm(replicas, by: deadline) }
    func terminateSessionsBlockingReplay(by deadline: Moment) async {
        await inner.terminateSessionsBlockingReplay(by: deadline)
    }
    func canReload(by deadline: Moment) async -> Bool { await inner.canReload(by: deadline) }
    func reconnectWALReceiverNow() async { await inner.reconnectWALReceiverNow() }
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure? {
        await inner.streamObstacle(from: upstream, by: deadline)
    }
}
