// Whether leader and standbys hear each other, as one agent knows it.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

struct LeaderContact: Sendable {
    /// As the leader: until when writes are safe.
    var allowance = WriteAllowances()
    /// As a standby: what is heard of the leader.
    var silence = LeaderSilence()
    var failsafe: FailsafeMemory
    var citus = CitusContact()
    /// Whether PostgreSQL is to stand still.
    var hold = WriteHold()
    /// As the leader: the members that do not accept its heartbeats.
    var heartbeatFailures = HeartbeatFailures()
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
        heartbeatFailures = HeartbeatFailures()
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
