// The simulated fencer: a separate process that outlives its agent and has only the deadline that it was given.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPorts
import PatroniSupport

struct SimulatedLeaseGuard: LeaseGuard {
    let world: SimulationWorld
    let agentProcessID: Int

    func allowWrites(until end: Moment?) {
        let own = world.agentProcesses[agentProcessID]
        guard !own.isDead else { return }
        let late: Duration = world.plan.injectedBug == .fencerDeadlineTooLate ? .seconds(15) : .zero
        var end = end
        if world.plan.injectedBug == .fencerIgnoresHeartbeatPromises, end != nil, case .held(let lease) = own.lease {
            end = lease
        }
        let clock = world.members[own.memberIndex].clock
        world.allowWrites(
            own.memberIndex, until: end.map { clock.globalTime(atLocal: $0 - Fencing.marginBeforeLeaseExpiry) + late },
            byLease: own.lease.isValid(at: clock.localTime(atGlobal: world.now)))
    }

    func setSuspensionDeadline(_ moment: Moment?) {
        let own = world.agentProcesses[agentProcessID]
        guard !own.isDead else { return }
        world.members[own.memberIndex].suspensionDueAt = moment.map {
            world.members[own.memberIndex].clock.globalTime(atLocal: $0)
        }
    }

    func setKillDelay(_ delay: Duration) {
        let own = world.agentProcesses[agentProcessID]
        if !own.isDead { own.fencerKillDelay = delay }
    }

    func takeSuspension() -> Bool {
        let own = world.agentProcesses[agentProcessID]
        guard !own.isDead else { return false }
        defer { world.members[own.memberIndex].wasSuspendedByFencer = false }
        return world.members[own.memberIndex].wasSuspendedByFencer
    }

    var fencerDeadline: Moment? {
        let member = world.members[world.agentProcesses[agentProcessID].memberIndex]
        return hasFencer ? member.fencerDeadline.map(member.clock.localTime(atGlobal:)) : nil
    }

    var hasFencer: Bool { world.plan.hasFencer }
    var promotionObstacle: String? { nil }
    func takeFencingEvent() -> FencingEvent? { nil }
    var stepDownReason: String? { nil }
    var statusSummary: String? { nil }

    // The simulator does not model a watchdog device.
    func setWatchdogDeadline(_ end: Moment?) {}
    func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}

extension SimulationWorld {
    fileprivate func allowWrites(_ member: Int, until end: Moment?, byLease: Bool) {
        // Maintenance mode disables fencing, so exempt this primary from the split-brain check. The exemption lasts
        // until the member gets a new lease, or until the end of the one HA cycle that it has to renew an expired
        // lease.
        if end == nil, members[member].wasInMaintenanceMode { members[member].isFencingDisabledForMaintenance = true }
        if end != nil, byLease { members[member].isFencingDisabledForMaintenance = false }
        guard members[member].fencerDeadline != end else { return }
        members[member].fencerDeadline = end
        if let end { schedule(at: end) { self.handleFencerDeadline(member, end) } }
    }

    /// Fences the member if its deadline for suspending writes passed while the whole host was frozen, because another
    /// member might be the leader by now.
    func runFencerAfterHostFreeze(_ member: Int) {
        guard plan.hasFencer, let moment = members[member].suspensionDueAt, now > moment + .milliseconds(500) else {
            return
        }
        trace.log(now, .member(member), "the fencer has overslept")
        if !suspendByFencer(member) { fence(member) }
    }

    /// Returns false unless the server is a running primary, and its agent is alive.
    private func suspendByFencer(_ member: Int) -> Bool {
        postgresServers.advance(to: now)
        guard postgresServers[ServerID(member)].phase == .primary, members[member].agentProcess?.isDead == false else {
            return false
        }
        if !members[member].isSuspended { trace.log(now, .member(member), "the fencer suspends PostgreSQL") }
        members[member].wasSuspendedByFencer = true
        setSuspended(member, true)
        return true
    }

    /// Keeps the server suspended until there is a new deadline, and kills it after the delay or the death of its agent.
    private func enforce(_ deadline: Moment, on member: Int, noticedAt noticed: Moment) {
        guard members[member].fencerDeadline == deadline else { return }
        let delay = members[member].agentProcess?.fencerKillDelay ?? .zero
        guard plan.hasFencer, now - noticed < delay, suspendByFencer(member) else { return fence(member) }
        // A frozen fencer acts as soon as the host resumes, and its delay begins then.
        let start = members[member].hostFreezeCount > 0 ? now : noticed
        schedule(after: .milliseconds(200)) { self.enforce(deadline, on: member, noticedAt: start) }
    }

    private func handleFencerDeadline(_ member: Int, _ deadline: Moment) {
        guard members[member].fencerDeadline == deadline else { return }
        members[member].isFencingDisabledForMaintenance = false
        if plan.injectedBug == .fencerSparesSessions, !members[member].hasSessionsSurvivingFencing {
            // Only the postmaster has been killed, so connected sessions continue to write for a while.
            members[member].hasSessionsSurvivingFencing = true
            return schedule(after: .seconds(10)) {
                self.members[member].hasSessionsSurvivingFencing = false
                if self.members[member].fencerDeadline == deadline { self.fence(member) }
            }
        }
        enforce(deadline, on: member, noticedAt: now)
    }

    private func fence(_ member: Int) {
        postgresServers.advance(to: now)
        // With `fencer.mode: off` a fencer exists only while a promotion is pending.
        guard plan.hasFencer || postgresServers[ServerID(member)].phase.isPromoting else { return }
        guard
            postgresServers.acceptsWrites(on: ServerID(member))
                || postgresServers[ServerID(member)].phase.isBecomingPrimary
        else {
            return
        }
        statistics.fencings += 1
        trace.addToHash(now, .member(member), "fenced")
        trace.log(now, .member(member), "the fencer kills PostgreSQL")
        sendSIGKILL(member)
    }
}

extension ServerPhase {
    /// Whether a shutdown has ended all commits.
    var isStopping: Bool {
        switch self {
        case .stopping, .waitingForWALSendersToFinish, .stopped: true
        default: false
        }
    }

    var isPromoting: Bool { if case .promoting = self { true } else { false } }

    /// Whether the server is about to accept writes.
    var isBecomingPrimary: Bool {
        switch self {
        case .promoting, .starting(asPrimary: true, _): true
        default: false
        }
    }
}
