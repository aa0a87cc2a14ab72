// A PostgreSQL, or the agent's control of it, with a deliberate mistake.

import PatroniConfiguration
import PatroniCore
import PatroniPlatform
import PatroniPorts

/// Passes everything on to the simulated server, except for the one mistake.
struct SpoiledServer: ManagedServer {
    let inner: SimulatedServer
    let spoil: Spoil

    var exits: AsyncStream<Void> { inner.exits }

    // MARK: the mistakes

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        var status = await inner.synchronousStatus(by: deadline)
        // Every standby has confirmed this position.
        if spoil == .confirmedTooEarly { status?.position = .zero }
        return status
    }

    func setSynchronousNames(_ names: SynchronousStandbyNames, by deadline: Moment) async throws(JobFailure) {
        let isRunning = inner.world.fleet[inner.id].hasPostmaster
        let names = spoil == .restartsWithoutNames && !isRunning ? .managed(nil) : names
        try await inner.setSynchronousNames(names, by: deadline)
    }

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        if spoil == .keyBeforeStop, mode != .immediate { _ = await inner.pass(.seconds(10)...(.seconds(20))) }
        try await inner.stop(mode, by: deadline)
    }

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        if spoil == .keyBeforeStop, inner.world.fleet.acceptsWrites(on: inner.id) {
            return ShutdownCheckpoint(location: LSN(1))
        }
        return await inner.shutdownCheckpoint(by: deadline)
    }

    func promote(
        _ claim: TimelineClaim, by deadline: Moment, told: @Sendable () async -> Void
    ) async throws(JobFailure) {
        if spoil == .raceNeverEnds, let since = inner.world.checks.leaderSince, inner.world.now - since > .seconds(60) {
            let name = inner.world.members[inner.member].name
            inner.world.change { $0.freeLeaderKey(of: name) }
            throw JobFailure("somebody has led since the members were asked")
        }
        guard spoil == .promotesLate || spoil == .actsUnasked else {
            return try await inner.promote(claim, by: deadline, told: told)
        }
        if spoil == .promotesLate { _ = await inner.pass(.seconds(5)...(.seconds(60))) }
        try await unasked { () throws(JobFailure) in
            try await inner.promote(claim, by: deadline + .seconds(60), told: told)
        }
    }

    func start(_ start: ServerStart, timeout: Duration) async throws(JobFailure) {
        guard spoil == .actsUnasked else { return try await inner.start(start, timeout: timeout) }
        try await unasked { () throws(JobFailure) in try await inner.start(start, timeout: timeout) }
    }

    /// Runs `body` with a permission that is never cancelled and never expires.
    private func unasked(_ body: () async throws(JobFailure) -> Void) async throws(JobFailure) {
        let result = await Permission.$current.withValue(Permission()) { await Result.of(body) }
        try result.get()
    }

    func hold() async { if spoil != .neverHolds { await inner.hold() } }
    func goOn(before end: Moment?) async -> Bool { await inner.goOn(before: end) }

    func endReceiver(by deadline: Moment) async throws(JobFailure) {
        let (world, id) = (inner.world, inner.id)
        let upstream = world.fleet[id].upstream
        if spoil == .sealLeaks { return }
        try await inner.endReceiver(by: deadline)
        guard spoil == .sealBreaks else { return }
        world.after(.milliseconds(100)) { world.fleet.follow(upstream, on: id, at: world.now) }
    }

    // MARK: everything else

    func look(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerLook {
        var look = await inner.look(leaderTimeline: leaderTimeline, by: deadline)
        if spoil == .missesFoundServer, !inner.own.hasStartedServer { look.status = .stopped }
        return look
    }
    func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerReading {
        await inner.read(leaderTimeline: leaderTimeline, by: deadline)
    }
    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure) { try await inner.bootstrap(settings) }
    func setAsideFailedBootstrap() async { await inner.setAsideFailedBootstrap() }
    func clone(from source: Member?) async throws(JobFailure) { try await inner.clone(from: source) }
    func removeDataDirectory() async throws(JobFailure) { try await inner.removeDataDirectory() }
    func checkpoint(by deadline: Moment) async throws(JobFailure) { try await inner.checkpoint(by: deadline) }
    func divergence(from leader: Member) async -> Divergence { await inner.divergence(from: leader) }
    func rewind(from leader: Member) async -> RewindOutcome { await inner.rewind(from: leader) }
    func clone(from remote: RemoteSource) async throws(JobFailure) { try await inner.clone(from: remote) }
    func divergence(from remote: RemoteSource) async -> Divergence { await inner.divergence(from: remote) }
    func rewind(from remote: RemoteSource) async -> RewindOutcome { await inner.rewind(from: remote) }
    func compare(with upstream: Upstream, by deadline: Moment) async -> UpstreamState {
        await inner.compare(with: upstream, by: deadline)
    }
    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        try await inner.follow(upstream, restart: restart)
    }
    func answers(_ member: Member, by deadline: Moment) async -> Bool { await inner.answers(member, by: deadline) }
    func nudge() async { await inner.nudge() }
    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {
        await inner.apply(settings, cluster: cluster, force: force)
    }
    func arrangeSlots(_ wanted: SlotWishes, by deadline: Moment) async {
        await inner.arrangeSlots(wanted, by: deadline)
    }
    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        await inner.history(of: timeline, by: deadline)
    }
}
