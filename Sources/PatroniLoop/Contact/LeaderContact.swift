// Whether leader and standbys hear each other, as one agent knows it.

import PatroniCore
import PatroniPorts

struct LeaderContact: Sendable {
    /// As the leader: until when writes are safe.
    var allowance = WriteAllowances()
    /// As a standby: what is heard of the leader.
    var silence = LeaderSilence()
    var failsafe: FailsafeMemory
    var citus = CitusContact()
    /// Whether PostgreSQL is to stand still.
    var hold = WriteHold()
    /// The seal that this member has promised to keep.
    private(set) var seal: Seal?
    /// Since when the seal counts: it is on the disk, and the WAL receiver has ended.
    private(set) var sealedAt: Moment?

    private(set) var nextHeartbeat = Moment(nanoseconds: 0)
    /// As the leader: whether any member heard it at the last check.
    private var wasHeard = true
    /// The silent leader for which the loop was last woken.
    private var toldMissed: MemberName?
    private(set) var counts = StatusSnapshot.SealingCounts()
    /// Sends heartbeats, or listens to them.
    private var task: Task<Void, Never>?

    init(at now: Moment) { failsafe = FailsafeMemory(startedAt: now) }

    // MARK: heartbeats

    var isKept: Bool { task != nil }
    mutating func isKept(by task: Task<Void, Never>) { self.task = task }

    mutating func ended() {
        allowance.rest()
        // A leader that has stopped its heartbeats on purpose must not count as silent when it sends them again.
        silence = LeaderSilence()
        task = nil
    }

    mutating func sendsHeartbeats(next: Moment) { nextHeartbeat = next }

    /// True when no member confirms the leader's heartbeats any more.
    mutating func becomesUnheard(at now: Moment) -> Bool {
        let isHeard = allowance.isHeard(at: now)
        defer { wasHeard = isHeard }
        return wasHeard && !isHeard
    }

    /// True when a leader has fallen silent, or is heard again.
    mutating func silenceChanges(at now: Moment) -> Bool {
        let missed = silence.missed(at: now)
        defer { toldMissed = missed }
        return missed != toldMissed
    }

    // MARK: seals

    /// From here on this standby answers the leader's heartbeats with its seal instead of a promise.
    mutating func begin(_ seal: Seal) { (self.seal, sealedAt) = (seal, nil) }
    mutating func sealed(at now: Moment) { sealedAt = now }

    mutating func countTakeover() { counts.takeovers += 1 }
    mutating func countHold() { counts.holds += 1 }
}

/// The order to PostgreSQL to stand still while another member may lead.
struct WriteHold: Sendable {
    /// Since when PostgreSQL is to stand still.
    private(set) var since: Moment?
    /// The last order to the running postmaster; nil: none by this agent. The agent before it may have left PostgreSQL standing.
    private var toldToStand: Bool?

    var standsStill: Bool { since != nil || toldToStand == true }
    /// The order to stand still has gone out, and still holds.
    var isOrdered: Bool { since != nil && toldToStand == true }
    /// The order that the running postmaster has yet to receive: true to stand still, false to go on.
    var nextOrder: Bool? { toldToStand == (since != nil) ? nil : since != nil }

    mutating func begin(at now: Moment) { since = now }
    mutating func end() -> Moment? { since.take() }
    mutating func told(toStand: Bool) { toldToStand = toStand }
    /// The order may have come before there was a postmaster to take it.
    mutating func repeatOrder() { toldToStand = nil }
    /// A new postmaster has not received the order to stand still.
    mutating func serverEnded() { (since, toldToStand) = (nil, nil) }
}
