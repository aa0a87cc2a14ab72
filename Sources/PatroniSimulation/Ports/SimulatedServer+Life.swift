// Starts, stops and promotes a model server in the same way as the real implementation.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    func model<Value>(_ body: (inout ModelFleet) throws(ModelFailure) -> Value) throws(JobFailure) -> Value {
        if own.isDead { throw JobFailure("the agent is gone") }
        do throws(ModelFailure) { return try body(&world.fleet) } catch { throw JobFailure(error.description) }
    }

    func tell(_ text: @autoclosure () -> String) { world.trace.say(world.now, .member(member), text()) }

    // MARK: Starting

    func start(_ start: ServerStart, timeout: Duration) async throws(JobFailure) {
        await work(.milliseconds(20)...(.milliseconds(400)))
        let role: ServerRole
        switch start {
        case .primary: role = .primary
        case .standby(let upstream): role = .standby(of: target(upstream))
        }
        try ask(asPrimary: role == .primary)
        try await launch(role, timeout: timeout)
    }

    private func launch(_ role: ServerRole, timeout: Duration) async throws(JobFailure) {
        let isCrashed = world.fleet[id].files?.state.isUnclean ?? false
        let takes = world.startTime(afterCrash: isCrashed)
        if role != .primary || !own.knowsNames {
            try model { fleet throws(ModelFailure) in try fleet.setNames(nil, on: id, at: world.now) }
        }
        try model { fleet throws(ModelFailure) in try fleet.start(id, as: role, takes: takes, at: world.now) }
        world.trace.note(world.now, .member(member), "started")
        own.hasStartedServer = true
        let upstream = if case .standby(let server?) = role { " of \(world.fleet[server].name)" } else { "" }
        tell("PostgreSQL starts as a \(role == .primary ? "primary" : "standby")\(upstream)")
        let deadline = time.now + timeout
        _ = await until(deadline) {
            switch world.fleet[id].phase {
            case .starting: false
            default: true
            }
        }
        if own.isDead { throw JobFailure("the agent is gone") }
        if !world.fleet[id].hasPostmaster { throw JobFailure("PostgreSQL ended while starting; its own log tells why") }
        let isOpen = if case .starting = world.fleet[id].phase { false } else { true }
        if role == .primary { try endIfTooLate(isOpen: isOpen) }
        if isOpen { return world.happened(.started(member)) }
        if Task.isCancelled { throw JobFailure("called off while starting") }
    }

    func endIfTooLate(isOpen: Bool) throws(JobFailure) {
        let (permission, now) = (Permission.current, time.now)
        let isLate = permission.isPrimaryOver(at: now) || permission.isCalledOff && !isOpen
        guard permission.isPrimaryLimited, isLate, world.fleet[id].hasPostmaster else { return }
        tell("PostgreSQL became a primary too late and is killed")
        world.putDown(member)
        throw JobFailure("PostgreSQL was stopped again")
    }

    // MARK: Stopping

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        world.fleet.advance(to: world.now)
        guard world.fleet[id].hasPostmaster, !own.isDead else { return }
        try ask()
        world.happened(.stopOrdered(member))
        tell("PostgreSQL is stopped, \(mode.rawValue)")
        world.fleet.stop(id, mode, takes: world.stopTime(), at: world.now)
        // An immediate stop does not wait for the disk.
        if mode == .immediate, isStalled, !world.fleet[id].isFrozen { world.putDown(member) }
        let now = time.now
        let end = deadline ?? now + .seconds(100_000)
        // Processes stopped by SIGSTOP cannot shut down. Unless the stop is immediate, they get some time to resume.
        let patience = mode == .immediate ? .milliseconds(250) : StopSupervision.patience
        let isGone = { world.fleet[id].phase == .stopped }
        if await until(min(now + patience, end), isGone) { return noteStopped() }
        if await until(end, { isGone() || world.fleet[id].isFrozen }), isGone() { return noteStopped() }
        let isFrozen = world.fleet[id].isFrozen
        guard !own.isDead, !Task.isCancelled, isFrozen || mode == .immediate else {
            throw JobFailure("PostgreSQL has not stopped in time")
        }
        tell("PostgreSQL is killed")
        world.putDown(member)
    }

    private func noteStopped() { world.trace.note(world.now, .member(member), "stopped") }

    // MARK: Role changes

    func promote(
        _ claim: TimelineClaim, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        await work(.milliseconds(1)...(.milliseconds(10)))
        try ask(asPrimary: true)
        world.checks.agentPromotes(world, own)
        let replay = isPromoting ? .zero : replayTime
        let takes = replay + world.promotionTime()
        try model { fleet throws(ModelFailure) in
            try fleet.promote(id, to: claim.new, takes: takes, at: world.now)
        }
        world.trace.note(world.now, .member(member), "promoted")
        tell("PostgreSQL is told to promote")
        if replay > .zero {
            world.members[member].replayEnds = world.now + replay
            tell("PostgreSQL has \(replay.inSeconds) s to replay before it is a primary")
        }
        world.happened(.promotionTold(member))
        await onSignalled()
        _ = await until(deadline) { world.fleet[id].phase == .primary || !world.fleet[id].hasPostmaster }
        if own.isDead { throw JobFailure("the agent is gone") }
        let isPrimary = world.fleet[id].phase == .primary
        try endIfTooLate(isOpen: isPrimary)
        if isPrimary { return world.happened(.promoted(member)) }
        if !world.fleet[id].hasPostmaster { throw JobFailure("PostgreSQL ended during the promotion") }
        if Permission.current.isCalledOff { throw JobFailure("called off during the promotion") }
        world.putDown(member)
        throw JobFailure("PostgreSQL was not promoted in time, and was stopped")
    }

    func checkpoint(by deadline: Moment) async throws(JobFailure) {
        if isRefusing { throw JobFailure("\(Self.refusal)") }
        guard await pass(.milliseconds(20)...(.seconds(1))) else { throw JobFailure("called off") }
        let isWritten = await until(deadline) {
            world.fleet.checkpoint(id, at: world.now) || !world.fleet[id].hasPostmaster
        }
        guard isWritten, world.fleet[id].hasPostmaster else { throw JobFailure("the checkpoint was not written") }
    }

    /// Each process is signalled separately, so a concurrent suspend and resume can interleave.
    func suspend() async {
        setHeld(true)
        await take(.microseconds(100)...(.milliseconds(5)))
        setHeld(true)
    }

    func resume(before end: Moment?) async -> Bool {
        await take(.microseconds(100)...(.milliseconds(5)))
        if let end, time.now >= end { return false }
        setHeld(false)
        return true
    }

    private func setHeld(_ isHeld: Bool) {
        if own.isDead || world.members[member].isHeld == isHeld || isHeld && !world.fleet[id].hasPostmaster { return }
        tell(isHeld ? "PostgreSQL is made to stand still" : "PostgreSQL goes on")
        if !isHeld { world.checks.agentLetsGoOn(world, own) }
        world.setHeld(member, isHeld)
    }

    func stopReceiver(by deadline: Moment) async throws(JobFailure) { try await follow(.nobody, restart: false) }

    func isReachable(_ other: Member, by deadline: Moment) async -> Bool {
        guard let server = world.fleet.server(named: other.name) else { return false }
        await take(.microseconds(300)...(.milliseconds(3)))
        world.fleet.advance(to: world.now)
        if world.fleet.isReachable(server, from: id) { return true }
        // A closed port fails immediately. Otherwise the attempt lasts until the deadline.
        if world.fleet[server].hasPostmaster || !world.network.isOpen(.member(member), .member(server.index)) {
            await time.sleep(until: deadline)
        }
        return false
    }

    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        if restart {
            try await stop(.fast, by: nil)
            try await start(.standby(upstream), timeout: .seconds(60))
            return
        }
        await work(.milliseconds(5)...(.milliseconds(50)))
        try ask()
        let target = target(upstream)
        tell("PostgreSQL follows \(upstream.member?.name.text ?? "nobody")")
        try model { fleet throws(ModelFailure) in fleet.follow(target, on: id, at: world.now) }
    }
}
