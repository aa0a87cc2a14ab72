// Starts, stops and promotes a model server in the same way as the real implementation.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    func withPostgresServers<Value>(_ body: (inout ModelPostgresServers) throws(ModelFailure) -> Value)
        throws(JobFailure)
        -> Value
    {
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        do throws(ModelFailure) { return try body(&world.postgresServers) } catch {
            throw JobFailure(error.description)
        }
    }

    func log(_ text: @autoclosure () -> String) { world.trace.log(world.now, .member(member), text()) }

    // MARK: Starting

    func start(_ start: StartupRole, timeout: Duration) async throws(JobFailure) {
        await simulateDiskWrite(.milliseconds(20)...(.milliseconds(400)))
        let role: ServerRole
        switch start {
        case .primary: role = .primary
        case .standby(let upstream): role = .standby(of: server(for: upstream))
        }
        try checkJobToken(asPrimary: role == .primary)
        if role == .primary { world.invariantChecker.checkNewPrimary(id, world) }
        try await launch(role, timeout: timeout)
    }

    /// A promotion calls `restore_command` about six times.
    func isArchiveResponsive(by deadline: Moment) async -> Bool {
        if world.archiveDelay > .zero { await time.sleep(until: min(deadline, time.now + world.archiveDelay / 6)) }
        return time.now < deadline
    }

    private func launch(_ role: ServerRole, timeout: Duration) async throws(JobFailure) {
        let isCrashed = world.postgresServers[id].files?.state.isUnclean ?? false
        let slowRecovery = isCrashed ? world.members[member].crashRecoveryDuration : nil
        let takes =
            (slowRecovery ?? world.randomStartDuration(afterCrash: isCrashed))
            + (role == .primary ? .zero : world.archiveDelay)
        if role != .primary {
            agentProcess.synchronousSettings.recordReplicaStart(agentProcess.clusterSettings)
            if world.postgresServers[id].files?.hasBackupLabel == true {
                world.members[member].isUnconfirmedClone = true
            }
        }
        let names = standbyNamesToWrite()
        try withPostgresServers { fleet throws(ModelFailure) in
            try fleet.setSynchronousNames(names, on: id, at: world.now)
        }
        try withPostgresServers { fleet throws(ModelFailure) in
            try fleet.start(id, as: role, takes: takes, at: world.now)
        }
        world.trace.addToHash(world.now, .member(member), "started")
        agentProcess.hasStartedServer = true
        let upstream = if case .standby(let server?) = role { " of \(world.postgresServers[server].name)" } else { "" }
        log("PostgreSQL starts as a \(role == .primary ? "primary" : "standby")\(upstream)")
        let deadline = time.now + timeout
        _ = await waitUntil(deadline) {
            switch world.postgresServers[id].phase {
            case .starting: false
            default: !world.postgresServers[id].isAwaitingSnapshot || probeSnapshotWait() != nil
            }
        }
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        if !world.postgresServers[id].hasPostmaster {
            throw JobFailure("PostgreSQL ended while starting; its own log tells why")
        }
        let isOpen = if case .starting = world.postgresServers[id].phase { false } else { true }
        if role == .primary { try killPrimaryIfJobTokenExpired(hasFinishedStarting: isOpen) }
        if isOpen { return world.fireTriggers(.serverStarted(member)) }
        if Task.isCancelled { throw JobFailure("called off while starting") }
    }

    func killPrimaryIfJobTokenExpired(hasFinishedStarting isOpen: Bool) throws(JobFailure) {
        let (permission, now) = (JobToken.current, time.now)
        let isLate = permission.isLeaseExpired(at: now) || permission.isCancelled && !isOpen
        guard permission.hasLeaseDeadline, isLate, world.postgresServers[id].hasPostmaster else { return }
        log("PostgreSQL became a primary too late and is killed")
        world.sendSIGKILL(member)
        throw JobFailure("PostgreSQL was stopped again")
    }

    // MARK: Stopping

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        world.postgresServers.advance(to: world.now)
        guard world.postgresServers[id].hasPostmaster, !agentProcess.isDead else { return }
        try checkJobToken()
        world.fireTriggers(.stopRequested(member))
        log("PostgreSQL is stopped, \(mode.rawValue)")
        let server = world.postgresServers[id]
        if mode == .immediate, case .stopping(wasPrimary: true, _) = server.phase, server.canWriteToDisk,
            !world.invariantChecker.isManualFailoverPending
        {
            world.recordViolation(.shutdownCompletes, "\(server.name) is crashed during its shutdown checkpoint")
        }
        world.postgresServers.stop(
            id, mode, takes: world.randomStopDuration(ofPrimary: server.phase == .primary), at: world.now)
        // An immediate stop does not wait for the disk.
        if mode == .immediate, isDiskStalled, !world.postgresServers[id].isFrozen { world.sendSIGKILL(member) }
        let now = time.now
        let end = deadline ?? now + .seconds(100_000)
        // Processes that were stopped by SIGSTOP cannot shut down. Unless the shutdown mode is immediate, wait a while
        // for them to resume before killing them.
        let timeout = mode == .immediate ? .milliseconds(250) : StopSupervision.stallTimeout
        let isGone = { world.postgresServers[id].phase == .stopped }
        if await waitUntil(min(now + timeout, end), isGone) { return recordStop() }
        if await waitUntil(end, { isGone() || world.postgresServers[id].isFrozen }), isGone() { return recordStop() }
        let isFrozen = world.postgresServers[id].isFrozen
        guard !agentProcess.isDead, !Task.isCancelled, isFrozen || mode == .immediate else {
            throw JobFailure("PostgreSQL has not stopped in time")
        }
        log("PostgreSQL is killed")
        world.sendSIGKILL(member)
    }

    func stopForUpgrade(keepingWALSendersOf members: [MemberName]) async throws(JobFailure) {
        try await stopKeepingWALSenders(of: members, requestBy: nil)
    }

    /// The model's regular shutdown terminates no WAL sender either.
    func stopKeepingWALSenders(of members: [MemberName], requestBy: Moment?) async throws(JobFailure) {
        try await stop(.fast, by: nil)
    }

    func isFenced() async -> Bool {
        world.postgresServers.advance(to: world.now)
        return agentProcess.isDead || world.postgresServers[id].phase.isStopping
    }

    func isShuttingDown() async -> Bool {
        world.postgresServers.advance(to: world.now)
        return world.postgresServers[id].hasPostmaster && world.postgresServers[id].phase.isStopping
    }

    func terminateWALSenders(of members: [MemberName]) async {
        if agentProcess.isDead { return }
        for name in members { world.postgresServers.terminateSenders(to: name, on: id, at: world.now) }
    }

    private func recordStop() { world.trace.addToHash(world.now, .member(member), "stopped") }

    // MARK: Role changes

    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        await simulateDiskWrite(.milliseconds(1)...(.milliseconds(10)))
        try checkJobToken(asPrimary: true)
        world.invariantChecker.recordPromotionRequest(world, agentProcess)
        let replay = isPromoting ? .zero : replayTime
        let takes = replay + world.randomPromotionDuration() + world.archiveDelay
        try withPostgresServers { fleet throws(ModelFailure) in
            try fleet.promote(id, to: claim.newTimeline, takes: takes, at: world.now)
        }
        world.trace.addToHash(world.now, .member(member), "promoted")
        log("PostgreSQL is told to promote")
        if replay > .zero {
            world.members[member].replayEndTime = world.now + replay
            log("PostgreSQL has \(replay.inSeconds) s to replay before it is a primary")
        }
        world.fireTriggers(.promotionSignalled(member))
        await onSignalled()
        _ = await waitUntil(deadline) {
            world.postgresServers[id].phase == .primary || !world.postgresServers[id].hasPostmaster
        }
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        let isPrimary = world.postgresServers[id].phase == .primary
        try killPrimaryIfJobTokenExpired(hasFinishedStarting: isPrimary)
        if isPrimary { return world.fireTriggers(.promoted(member)) }
        if !world.postgresServers[id].hasPostmaster { throw JobFailure("PostgreSQL ended during the promotion") }
        if JobToken.current.isCancelled { throw JobFailure("called off during the promotion") }
        world.sendSIGKILL(member)
        throw JobFailure("PostgreSQL was not promoted in time, and was stopped")
    }

    func checkpoint(by deadline: Moment) async throws(JobFailure) {
        if rejectsLogins { throw JobFailure("\(Self.simulatedLoginRefusal)") }
        guard await cancellableDelay(.milliseconds(20)...(.seconds(1))) else { throw JobFailure("called off") }
        let isWritten = await waitUntil(deadline) {
            world.postgresServers.checkpoint(id, at: world.now) || !world.postgresServers[id].hasPostmaster
        }
        guard isWritten, world.postgresServers[id].hasPostmaster else {
            throw JobFailure("the checkpoint was not written")
        }
    }

    /// Suspends the PostgreSQL processes twice, with a short delay in between. This models the real agent, which
    /// signals one process at a time, so a concurrent resume can interleave.
    func suspend(onSignalled: @Sendable () async -> Void) async {
        setSuspended(true)
        await uninterruptibleDelay(.microseconds(100)...(.milliseconds(5)))
        setSuspended(true)
        await onSignalled()
    }

    func resume(before end: Moment?) async -> Bool {
        await uninterruptibleDelay(.microseconds(100)...(.milliseconds(5)))
        if let end, time.now >= end { return false }
        setSuspended(false)
        return true
    }

    private func setSuspended(_ isHeld: Bool) {
        if agentProcess.isDead || world.members[member].isSuspended == isHeld
            || isHeld && !world.postgresServers[id].hasPostmaster
        {
            return
        }
        log(isHeld ? "PostgreSQL is made to stand still" : "PostgreSQL goes on")
        if !isHeld { world.invariantChecker.checkLeaseBeforeResumingPrimary(world, agentProcess) }
        world.setSuspended(member, isHeld)
    }

    func restartWALReceiver() async -> Bool {
        !agentProcess.isDead && world.postgresServers.restartReceiver(id, at: world.now)
    }

    func stopWALReceiver(by deadline: Moment) async throws(JobFailure) { try await follow(.nobody, restart: false) }

    /// The model has no TCP handshake, so it never detects a stalled server. The rules must be safe in that case too.
    func isServerRunning(onLeader leader: Member, silentSince: Moment, by deadline: Moment) async -> Bool {
        await isReachable(leader, by: deadline)
    }

    func isReachable(_ other: Member, by deadline: Moment) async -> Bool {
        guard let server = world.postgresServers.server(named: other.name) else { return false }
        await uninterruptibleDelay(.microseconds(300)...(.milliseconds(3)))
        world.postgresServers.advance(to: world.now)
        if world.postgresServers.responds(server, to: id) { return true }
        // Return immediately if the port is closed. If the server is frozen or unreachable, wait until the deadline.
        if world.postgresServers[server].hasPostmaster
            || !world.network.isOpen(from: .member(member), to: .member(server.index))
        {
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
        await simulateDiskWrite(.milliseconds(5)...(.milliseconds(50)))
        try checkJobToken()
        let target = server(for: upstream)
        log("PostgreSQL follows \(upstream.member?.name.text ?? "nobody")")
        try withPostgresServers { fleet throws(ModelFailure) in fleet.follow(target, on: id, at: world.now) }
    }
}
