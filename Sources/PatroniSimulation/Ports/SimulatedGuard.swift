// The simulated fencer: a separate process that outlives its agent and has only the deadline that it was given.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPorts
import PatroniSupport

struct SimulatedGuard: LeaseGuard {
    let world: World
    let life: Int

    func allowWrites(until end: Moment?) {
        let own = world.lives[life]
        guard !own.isDead else { return }
        let late: Duration = world.plan.spoil == .guardArmedLate ? .seconds(15) : .zero
        var end = end
        if world.plan.spoil == .fencesByLeaseAlone, end != nil, case .held(let lease) = own.lease { end = lease }
        let clock = world.members[own.member].clock
        world.allowWrites(
            own.member, until: end.map { clock.global($0 - Fencing.margin) + late },
            byLease: own.lease.isValid(at: clock.local(world.now)))
    }

    func holdsWrites(from moment: Moment?) {
        let own = world.lives[life]
        guard !own.isDead else { return }
        world.members[own.member].heldFrom = moment.map { world.members[own.member].clock.global($0) }
    }

    var hasFencer: Bool { world.plan.hasFencer }
    var obstacle: String? { nil }
    func newStrike() -> GuardStrike? { nil }
    var defect: String? { nil }
    var summary: String? { nil }

    // The simulator does not model a watchdog device.
    func leads(until end: Moment?) {}
    func follow(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}

extension World {
    fileprivate func allowWrites(_ member: Int, until end: Moment?, byLease: Bool) {
        // In maintenance mode a primary is never stopped. The checks do not count it as a second writer until its next
        // lease, or until the end of the one HA cycle in which it can renew an expired lease.
        if end == nil, members[member].wasPaused { members[member].isSpared = true }
        if end != nil, byLease { members[member].isSpared = false }
        guard members[member].safeUntil != end else { return }
        members[member].safeUntil = end
        if let end { at(end) { self.strike(member, end) } }
    }

    /// Runs the fencer after the whole host was frozen. If writes should have been suspended in the meantime, another
    /// member might be the leader by now.
    func wakeFencer(_ member: Int) {
        guard plan.hasFencer, let moment = members[member].heldFrom, now > moment + .milliseconds(500) else { return }
        trace.say(now, .member(member), "the fencer has overslept")
        end(member)
    }

    private func strike(_ member: Int, _ deadline: Moment) {
        guard members[member].safeUntil == deadline else { return }
        members[member].isSpared = false
        if plan.spoil == .sparesSessions, !members[member].isHalfStruck {
            // Only the postmaster has been killed, so connected sessions continue to write for a while.
            members[member].isHalfStruck = true
            return after(.seconds(10)) {
                self.members[member].isHalfStruck = false
                if self.members[member].safeUntil == deadline { self.end(member) }
            }
        }
        end(member)
    }

    private func end(_ member: Int) {
        fleet.advance(to: now)
        // With `fencer.mode: off` a fencer exists only while a promotion is pending.
        guard plan.hasFencer || fleet[ServerID(member)].phase.isPromoting else { return }
        guard fleet.acceptsWrites(on: ServerID(member)) || fleet[ServerID(member)].phase.isOpening else { return }
        statistics.fencings += 1
        trace.note(now, .member(member), "fenced")
        trace.say(now, .member(member), "the fencer kills PostgreSQL")
        putDown(member)
    }
}

extension ServerPhase {
    var isPromoting: Bool { if case .promoting = self { true } else { false } }

    /// Whether the server is about to accept writes.
    var isOpening: Bool {
        switch self {
        case .promoting, .starting(asPrimary: true, _): true
        default: false
        }
    }
}
