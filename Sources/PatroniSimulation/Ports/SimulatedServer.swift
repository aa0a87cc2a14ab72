// A member's simulated PostgreSQL as seen by its agent. It adds the latency of queries and operations to the server
// model in `ModelFleet`.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct SimulatedServer: AllServerCapabilities {
    let world: World
    let incarnationID: Int

    var incarnation: Incarnation { world.incarnations[incarnationID] }
    var member: Int { incarnation.member }
    var id: ServerID { ServerID(incarnation.member) }
    var changeEvents: AsyncStream<Void> { incarnation.exits }
    var time: SimulatedTime { SimulatedTime(world: world, incarnationID: incarnationID) }
    var isDiskStalled: Bool { world.members[member].isDiskStalled }

    func globalTime(_ deadline: Moment) -> Moment { world.members[member].clock.global(deadline) }

    /// Waits for a random time in `span`. Returns false if the task was cancelled or the agent died.
    func cancellableDelay(_ span: ClosedRange<Duration>) async -> Bool {
        let delay = world.random.duration(span)
        await world.sleep(incarnation, until: world.now + delay)
        return !Task.isCancelled && !incarnation.isDead
    }

    /// Waits for a random time in `span`, even if the task is cancelled.
    func uninterruptibleDelay(_ span: ClosedRange<Duration>) async {
        await world.suspend(incarnation, world.random.duration(span))
    }

    /// Simulates a disk write, which cannot be cancelled and does not complete while the disk is stalled.
    func simulateDiskWrite(_ span: ClosedRange<Duration>) async {
        await uninterruptibleDelay(span)
        while isDiskStalled, !incarnation.isDead { await world.suspend(incarnation, .milliseconds(500)) }
    }

    /// Throws if the agent is dead or the current job's token no longer permits changes. It is called immediately
    /// before each change.
    func checkPermission(asPrimary: Bool = false) throws(JobFailure) {
        if incarnation.isDead { throw JobFailure("the agent is gone") }
        if let refusal = JobToken.current.reasonToAbort(at: time.now, asPrimary: asPrimary) {
            throw JobFailure(refusal)
        }
    }

    /// Waits for as long as the disk is stalled, as a disk operation would.
    private func waitForDisk() async {
        while isDiskStalled, !incarnation.isDead, !Task.isCancelled {
            await world.sleep(incarnation, until: world.now + .milliseconds(500))
        }
    }

    /// Waits until `condition` is true. Returns false at the deadline or if the task was cancelled.
    func waitUntil(_ deadline: Moment, _ condition: () -> Bool) async -> Bool {
        let end = globalTime(deadline)
        while !incarnation.isDead {
            world.fleet.advance(to: world.now)
            if condition() { return true }
            if world.now >= end || Task.isCancelled { return false }
            let change = world.fleet.nextChange(of: id) ?? world.now + .milliseconds(200)
            let next = min(end, max(change, world.now + .milliseconds(1)))
            await world.sleep(incarnation, until: next)
        }
        return false
    }

    // MARK: Monitoring

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation {
        await uninterruptibleDelay(.microseconds(300)...(.milliseconds(3)))
        await waitForDisk()
        world.fleet.advance(to: world.now)
        if world.fleet[id].hasPostmaster { incarnation.hasSynchronousNames = true }
        if world.fleet[id].isFrozen, world.fleet[id].hasPostmaster {
            let rest = globalTime(deadline) - world.now
            if rest > .zero { await world.suspend(incarnation, rest) }
        }
        guard !incarnation.isDead else {
            return ServerObservation(directory: .inaccessible("the agent is gone"), status: .stopped)
        }
        if world.members[member].baseBackupID != nil, world.members[member].baseBackupOwner != incarnationID {
            return ServerObservation(
                directory: .inaccessible("a program of an earlier agent works there"), status: .stopped)
        }
        let status = status
        var look = ServerObservation(
            directory: world.fleet.directory(of: id), status: status,
            slots: status.refusal == nil ? world.fleet.slotPositions(of: id) : [:],
            timelineOrigin: world.fleet.timelineStart(of: id))
        (look.hasPromotionRequest, look.isSuspended) = (isPromoting, world.members[member].isSuspended)
        return look
    }

    func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerReading {
        let asked = world.members[member].clock.local(world.now)
        let status = await observe(leaderTimeline: leaderTimeline, by: deadline).status
        return ServerReading(status: rejectsLogins ? nil : status, requestedAt: asked)
    }

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        await uninterruptibleDelay(.milliseconds(1)...(.milliseconds(8)))
        if isDiskStalled || incarnation.isDead { return nil }
        world.fleet.advance(to: world.now)
        return world.fleet.shutdownCheckpoint(of: id)
    }

    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        await world.suspend(incarnation, .milliseconds(2))
        world.fleet.advance(to: world.now)
        return isDiskStalled ? nil : world.fleet.history(of: timeline, on: id)
    }

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        if rejectsLogins { return nil }
        await uninterruptibleDelay(.milliseconds(1)...(.milliseconds(3)))
        world.fleet.advance(to: world.now)
        return incarnation.isDead ? nil : world.fleet.synchronousStatus(of: id)
    }

    func compare(with upstream: Upstream, by deadline: Moment) async -> UpstreamState {
        await world.suspend(incarnation, .microseconds(100))
        return world.fleet[id].upstream == target(upstream) ? .upToDate : .needsReload
    }

    func target(_ upstream: Upstream) -> ServerID? {
        switch upstream {
        case .nobody: nil
        case .member(let member): world.fleet.server(named: member.name)
        case .remote(let remote): server(of: remote)
        }
    }

    /// Returns the model server that a standby cluster streams from, or nil if the source is a WAL archive.
    func server(of remote: StandbyClusterSource) -> ServerID? { remote.hasServer ? world.remote : nil }

    // MARK: Synchronous standbys

    func setSynchronousNames(_ names: SynchronousStandbyNames, by deadline: Moment) async throws(JobFailure) {
        let text: String? = if case .managed(let text) = names { text } else { nil }
        world.fleet.advance(to: world.now)
        if incarnation.isDead { throw JobFailure("the agent is gone") }
        incarnation.hasSynchronousNames = true
        if world.fleet[id].synchronousNames != text { try await write(names: text) }
        guard text?.isEmpty == false, world.fleet[id].hasPostmaster,
            world.plan.injectedBug != .trustsStandbyNamesTooEarly
        else { return }
        let end = time.now + .milliseconds(400)
        if !(await waitUntil(min(deadline, end), { world.fleet.commitsWait(on: id) })) {
            throw JobFailure("the checkpointer is busy, and commits don't wait")
        }
    }

    private func write(names text: String?) async throws(JobFailure) {
        let before = world.fleet[id].synchronousNames
        if isDiskStalled { throw JobFailure("the configuration can't be written") }
        // Queries report the new names immediately, but each server process applies them only when it rereads its
        // configuration.
        let takes = world.random.duration(.zero...(.milliseconds(80)))
        let busy = world.random.chance(10) ? world.random.duration(.seconds(1)...(.seconds(40))) : .zero
        try withFleet { fleet throws(ModelFailure) in
            try fleet.setSynchronousNames(text, on: id, takes: takes, busy: busy, at: world.now)
        }
        world.trace.record(world.now, .member(member), named: text ?? "")
        log("synchronous_standby_names = '\(text ?? "")'")
        world.fireTriggers(.standbyNamesSet(member))
        if Self.isLooser(text, than: before) { world.fireTriggers(.standbyNamesLoosened(member)) }
        if world.fleet[id].hasPostmaster {
            await world.suspend(incarnation, .milliseconds(100))
            if !incarnation.isDead { _ = world.fleet.commit(on: id, at: world.now) }
        }
    }

    /// Returns whether commits no longer wait for all of the standbys that they waited for before.
    static func isLooser(_ text: String?, than before: String?) -> Bool {
        guard let before = SynchronousNames(parsing: before ?? ""), let after = SynchronousNames(parsing: text ?? "")
        else { return false }
        return after.count < before.count || before.names.contains { !after.names.contains($0) }
    }

    // MARK: Operations with little effect on the model

    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {
        // Record the start of maintenance mode now, because the real agent notifies the fencer and the watchdog before
        // it writes the configuration files. They are notified of the end of maintenance mode during an HA cycle.
        if cluster.isPaused { (incarnation.isPaused, world.members[incarnation.member].wasPaused) = (true, true) }
        await world.suspend(incarnation, .milliseconds(5))
        await waitForDisk()
    }

    func reconcileSlots(_ desired: SlotRequirements, by deadline: Moment) async {}

    func wakeReceiver() async {
        if incarnation.isDead { return }
        world.fleet.wakeReceiver(id, at: world.now)
    }
}
