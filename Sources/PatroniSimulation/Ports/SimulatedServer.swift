// A member's PostgreSQL as seen by its agent: the model fleet plus the latency of queries and operations.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct SimulatedServer: AllServerCapabilities {
    let world: World
    let life: Int

    var own: Incarnation { world.lives[life] }
    var member: Int { own.member }
    var id: ServerID { ServerID(own.member) }
    var exits: AsyncStream<Void> { own.exits }
    var time: SimulatedTime { SimulatedTime(world: world, life: life) }
    var isStalled: Bool { world.members[member].isDiskStalled }

    func global(_ deadline: Moment) -> Moment { world.members[member].clock.global(deadline) }

    /// Waits for a random time in `span`. Returns false if the task was cancelled or the agent died.
    func pass(_ span: ClosedRange<Duration>) async -> Bool {
        let delay = world.chance.duration(span)
        await world.sleep(own, until: world.now + delay)
        return !Task.isCancelled && !own.isDead
    }

    /// Waits for a random time in `span`, even if the task is cancelled.
    func take(_ span: ClosedRange<Duration>) async { await world.pass(own, world.chance.duration(span)) }

    /// Simulates a disk write, which cannot be cancelled and does not complete while the disk is stalled.
    func work(_ span: ClosedRange<Duration>) async {
        await take(span)
        while isStalled, !own.isDead { await world.pass(own, .milliseconds(500)) }
    }

    /// Checks the job's permission immediately before a change.
    func ask(asPrimary: Bool = false) throws(JobFailure) {
        if own.isDead { throw JobFailure("the agent is gone") }
        if let refusal = Permission.current.refusal(at: time.now, asPrimary: asPrimary) { throw JobFailure(refusal) }
    }

    /// Waits for as long as the disk is stalled, as a disk operation would.
    private func untilDiskWorks() async {
        while isStalled, !own.isDead, !Task.isCancelled {
            await world.sleep(own, until: world.now + .milliseconds(500))
        }
    }

    /// Waits until `condition` is true. Returns false at the deadline or if the task was cancelled.
    func until(_ deadline: Moment, _ isSo: () -> Bool) async -> Bool {
        let end = global(deadline)
        while !own.isDead {
            world.fleet.advance(to: world.now)
            if isSo() { return true }
            if world.now >= end || Task.isCancelled { return false }
            let change = world.fleet.nextChange(of: id) ?? world.now + .milliseconds(200)
            let next = min(end, max(change, world.now + .milliseconds(1)))
            await world.sleep(own, until: next)
        }
        return false
    }

    // MARK: Monitoring

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerLook {
        await take(.microseconds(300)...(.milliseconds(3)))
        await untilDiskWorks()
        world.fleet.advance(to: world.now)
        if world.fleet[id].hasPostmaster { own.knowsNames = true }
        if world.fleet[id].isFrozen, world.fleet[id].hasPostmaster {
            let rest = global(deadline) - world.now
            if rest > .zero { await world.pass(own, rest) }
        }
        guard !own.isDead else { return ServerLook(directory: .inaccessible("the agent is gone"), status: .stopped) }
        if world.members[member].copy != nil, world.members[member].copier != life {
            return ServerLook(directory: .inaccessible("a program of an earlier agent works there"), status: .stopped)
        }
        let status = status
        var look = ServerLook(
            directory: world.fleet.directory(of: id), status: status,
            slots: status.refusal == nil ? world.fleet.slotPositions(of: id) : [:],
            beginning: world.fleet.beginning(of: id))
        (look.hasPromotionRequest, look.isSuspended) = (isPromoting, world.members[member].isHeld)
        return look
    }

    func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerReading {
        let asked = world.members[member].clock.local(world.now)
        let status = await observe(leaderTimeline: leaderTimeline, by: deadline).status
        return ServerReading(status: isRefusing ? nil : status, asked: asked)
    }

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        await take(.milliseconds(1)...(.milliseconds(8)))
        if isStalled || own.isDead { return nil }
        world.fleet.advance(to: world.now)
        return world.fleet.shutdownCheckpoint(of: id)
    }

    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        await world.pass(own, .milliseconds(2))
        world.fleet.advance(to: world.now)
        return isStalled ? nil : world.fleet.history(of: timeline, on: id)
    }

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        if isRefusing { return nil }
        await take(.milliseconds(1)...(.milliseconds(3)))
        world.fleet.advance(to: world.now)
        return own.isDead ? nil : world.fleet.synchronousStatus(of: id)
    }

    func compare(with upstream: Upstream, by deadline: Moment) async -> UpstreamState {
        await world.pass(own, .microseconds(100))
        return world.fleet[id].upstream == target(upstream) ? .asWanted : .needsReload
    }

    func target(_ upstream: Upstream) -> ServerID? {
        switch upstream {
        case .nobody: nil
        case .member(let member): world.fleet.server(named: member.name)
        case .remote(let remote): server(of: remote)
        }
    }

    /// Returns nil for an archive, which has no server to stream from.
    func server(of remote: RemoteSource) -> ServerID? { remote.hasServer ? world.remote : nil }

    // MARK: Synchronous standbys

    func setSynchronousNames(_ names: SynchronousStandbyNames, by deadline: Moment) async throws(JobFailure) {
        let text: String? = if case .managed(let text) = names { text } else { nil }
        world.fleet.advance(to: world.now)
        if own.isDead { throw JobFailure("the agent is gone") }
        own.knowsNames = true
        if world.fleet[id].names != text { try await write(names: text) }
        guard text?.isEmpty == false, world.fleet[id].hasPostmaster, world.plan.spoil != .believesNames else { return }
        let end = time.now + .milliseconds(400)
        if !(await until(min(deadline, end), { world.fleet.commitsWait(on: id) })) {
            throw JobFailure("the checkpointer is busy, and commits don't wait")
        }
    }

    private func write(names text: String?) async throws(JobFailure) {
        let before = world.fleet[id].names
        if isStalled { throw JobFailure("the configuration can't be written") }
        // Queries report the new names immediately, but each server process applies them only when it rereads its
        // configuration.
        let takes = world.chance.duration(.zero...(.milliseconds(80)))
        let busy = world.chance.chance(10) ? world.chance.duration(.seconds(1)...(.seconds(40))) : .zero
        try model { fleet throws(ModelFailure) in
            try fleet.setNames(text, on: id, takes: takes, busy: busy, at: world.now)
        }
        world.trace.note(world.now, .member(member), named: text ?? "")
        tell("synchronous_standby_names = '\(text ?? "")'")
        world.happened(.namesSet(member))
        if Self.isLooser(text, than: before) { world.happened(.namesLoosened(member)) }
        if world.fleet[id].hasPostmaster {
            await world.pass(own, .milliseconds(100))
            if !own.isDead { _ = world.fleet.commit(on: id, at: world.now) }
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
        // The guards are notified of the start of maintenance mode before the files are written. They are notified of
        // its end during an HA cycle.
        if cluster.isPaused { (own.isPaused, world.members[own.member].wasPaused) = (true, true) }
        await world.pass(own, .milliseconds(5))
        await untilDiskWorks()
    }

    func reconcileSlots(_ wanted: SlotWishes, by deadline: Moment) async {}

    func wakeReceiver() async {
        if own.isDead { return }
        world.fleet.nudge(id, at: world.now)
    }
}
