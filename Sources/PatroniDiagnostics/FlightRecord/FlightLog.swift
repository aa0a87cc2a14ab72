// Selects the HA cycles that are worth recording, and keeps the most recent entries in memory.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The outcome of an HA cycle without its volatile values. Cycles with equal fingerprints are repetitions.
struct TurnFingerprint: Sendable, Hashable {
    private let rules: [String]
    private let reason: Reason?
    private let role: MemberRole
    private let leader: MemberName?
    private let isPaused: Bool

    init(_ turn: TurnRecord, role: MemberRole) {
        rules = turn.steps.map(\.verdict.rule)
        reason = turn.end?.decision.reason?.fingerprint
        self.role = role
        leader = turn.cluster?.leader?.name
        isPaused = turn.observation.settings.isPaused
    }
}

/// The most recent flight record entries of one member.
package struct FlightLog: Sendable {
    /// How many changes are kept in memory.
    package static let capacity = 96
    /// The minimum interval between entries for a repeated action, such as retrying an unreachable DCS.
    static let repetition: Duration = .seconds(10)

    package private(set) var entries: [FlightEntry] = []
    private var last: (fingerprint: TurnFingerprint, at: Moment)?
    /// When a leader lock was last observed.
    package private(set) var leaderLastSeen: Moment?
    private var report: ElectionReport?
    private var asked: (fingerprint: [MemberName: String], at: Moment)?
    /// The interval at which other members are queried for their obstacles while there is no leader and nothing
    /// changes.
    private static let patience: Duration = .seconds(30)

    package init() {}

    /// Prepends the entries from an earlier run of the agent.
    package mutating func recall(_ earlier: [FlightEntry]) { entries = (earlier + entries).suffix(Self.capacity) }

    /// Records a finished HA cycle and the member's resulting role. Returns the entry to write, or nil if nothing has
    /// changed.
    package mutating func note(_ turn: TurnRecord, role: MemberRole) -> FlightEntry? {
        let fingerprint = TurnFingerprint(turn, role: role)
        let (previous, seen) = (last, leaderLastSeen)
        last = (fingerprint, turn.began)
        if turn.cluster?.isUnlocked == false { leaderLastSeen = turn.began }
        let isRepeated = previous?.fingerprint == fingerprint
        if isRepeated, turn.deeds.isEmpty { return nil }
        // The interval is measured from the last repetition that was written, so that a fast loop is still recorded.
        if isRepeated, let previous, turn.began - previous.at < Self.repetition, !turn.beginsJob {
            last = previous
            return nil
        }
        var turn = turn
        turn.leaderLastSeen = seen
        let ended = turn.wallTime(of: turn.began + turn.took)
        return note(FlightEntry(at: ended, member: turn.observation.me, event: .turn(turn)))
    }

    /// Records any other entry.
    @discardableResult
    package mutating func note(_ entry: FlightEntry) -> FlightEntry {
        entries.append(entry)
        if entries.count > Self.capacity { entries.removeFirst(entries.count - Self.capacity) }
        return entry
    }

    /// Stores the election report and returns it if it differs from the last one. Returns nil if there is a leader or
    /// nothing has changed.
    package mutating func news(_ report: ElectionReport?) -> ElectionReport? {
        defer { self.report = report }
        guard let report, report.fingerprint != self.report?.fingerprint else { return nil }
        return report
    }

    /// Returns true, and records the time, if the other members are due to be queried for their obstacles. It is used
    /// when the rules decided without querying them.
    package mutating func needsAnswers(_ report: ElectionReport, at now: Moment) -> Bool {
        if let asked, asked.fingerprint == report.fingerprint, now - asked.at < Self.patience { return false }
        asked = (report.fingerprint, now)
        return true
    }

    /// Each member's current obstacle to promotion, or nil while there is a leader.
    package var currentElection: ElectionReport? { report }
}

extension TurnRecord {
    var beginsJob: Bool {
        deeds.contains { if case .begin = $0 { true } else { false } }
    }
}
