// The suspension of PostgreSQL while another member might be the leader.

import PatroniClusterModel
import PatroniSupport

struct WriteHold: Sendable {
    /// Since when PostgreSQL has to be suspended.
    private(set) var since: Moment?
    /// The last order to the running postmaster; nil: none by this agent. An earlier agent might have left it suspended.
    private var toldToStand: Bool?
    /// An earlier agent suspended PostgreSQL. Its reason is unknown, so only a valid lease allows resuming.
    private(set) var isInherited = false
    /// False once this agent has sent an order or seen the postmaster exit: from then on it knows the state itself.
    private var mayInherit = true
    private var resumedAt: Moment?
    private var checkedAt: Moment?

    var standsStill: Bool { since != nil || toldToStand == true }
    /// The order to suspend has been sent and still applies.
    var isOrdered: Bool { since != nil && toldToStand == true }
    /// The order that the running postmaster has yet to receive: true to suspend, false to resume.
    var nextOrder: Bool? { toldToStand == (since != nil) ? nil : since != nil }

    /// Whether a status query that began at `start` might have failed because of the suspension.
    func wasActive(since start: Moment) -> Bool { standsStill || resumedAt.map { $0 >= start } == true }

    mutating func begin(at now: Moment) { (since, checkedAt) = (now, now) }

    mutating func end() -> Moment? {
        isInherited = false
        return since.take()
    }

    /// Takes over the suspension that an earlier agent left behind.
    mutating func inherit(at now: Moment) {
        guard mayInherit else { return }
        if since == nil { begin(at: now) }
        (toldToStand, isInherited, mayInherit) = (true, true, false)
    }

    mutating func markSuspended() { (toldToStand, mayInherit) = (true, false) }

    mutating func markResumed(at now: Moment) {
        if toldToStand == true { resumedAt = now }
        (toldToStand, mayInherit) = (false, false)
    }

    /// Returns true once per heartbeat period while PostgreSQL should be suspended.
    mutating func beginCheck(at now: Moment) -> Bool {
        guard isOrdered, let last = checkedAt, now - last >= Heartbeat.period else { return false }
        checkedAt = now
        return true
    }

    /// The order has had no lasting effect: there was no postmaster yet, or another program has resumed it.
    mutating func repeatOrder() { toldToStand = nil }

    /// A new postmaster has not received the order to suspend.
    mutating func serverEnded() { (since, toldToStand, isInherited, mayInherit) = (nil, nil, false, false) }
}
