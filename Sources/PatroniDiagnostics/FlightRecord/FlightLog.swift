// Which turns are worth remembering, and the last of them in memory.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// What a turn came to, without what changes all the time. Two turns with the same fingerprint tell the same.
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

/// The last changes at one member.
package struct FlightLog: Sendable {
    /// How many changes are kept in memory.
    package static let capacity = 96
    /// A member that repeats the same (no answer from the store to each attempt) is recorded this often.
    static let repetition: Duration = .seconds(10)

    package private(set) var entries: [FlightEntry] = []
    private var last: (fingerprint: TurnFingerprint, at: Moment)?
    /// When the leader key was last seen to be held.
    package private(set) var leaderLastSeen: Moment?
    private var report: ElectionReport?
    private var asked: (fingerprint: [MemberName: String], at: Moment)?
    /// While no member leads and nothing changes, the others are asked for their obstacles this often.
    private static let patience: Duration = .seconds(30)

    package init() {}

    /// What an earlier run of the agent has written down comes before everything of this one.
    package mutating func recall(_ earlier: [FlightEntry]) { entries = (earlier + entries).suffix(Self.capacity) }

    /// Takes in a turn that has ended, with the role that the member has then. Gives back what is to be written: nothing
    /// when all is as it was.
    package mutating func note(_ turn: TurnRecord, role: MemberRole) -> FlightEntry? {
        let fingerprint = TurnFingerprint(turn, role: role)
        let (previous, seen) = (last, leaderLastSeen)
        last = (fingerprint, turn.began)
        if turn.cluster?.isUnlocked == false { leaderLastSeen = turn.began }
        let isRepeated = previous?.fingerprint == fingerprint
        if isRepeated, turn.deeds.isEmpty { return nil }
        // Counts from the last repetition that was written, so that a fast loop of them is still recorded.
        if isRepeated, let previous, turn.began - previous.at < Self.repetition, !turn.beginsJob {
            last = previous
            return nil
        }
        var turn = turn
        turn.leaderLastSeen = seen
        let ended = turn.wallTime(of: turn.began + turn.took)
        return note(FlightEntry(at: ended, member: turn.observation.me, event: .turn(turn)))
    }

    /// Takes in anything else.
    @discardableResult
    package mutating func note(_ entry: FlightEntry) -> FlightEntry {
        entries.append(entry)
        if entries.count > Self.capacity { entries.removeFirst(entries.count - Self.capacity) }
        return entry
    }

    /// The election report, when it differs from the last one. Nil: a member leads, or nothing is new.
    package mutating func news(_ report: ElectionReport?) -> ElectionReport? {
        defer { self.report = report }
        guard let report, report.fingerprint != self.report?.fingerprint else { return nil }
        return report
    }

    /// The rules decided without asking other members: is it time to ask them, so that the report knows their obstacles?
    package mutating func needsAnswers(_ report: ElectionReport, at now: Moment) -> Bool {
        if let asked, asked.fingerprint == report.fingerprint, now - asked.at < Self.patience { return false }
        asked = (report.fingerprint, now)
        return true
    }

    /// What prevents each member from leading now; nil while a member leads.
    package var currentElection: ElectionReport? { report }
}

extension TurnRecord {
    var beginsJob: Bool {
        deeds.contains { if case .begin = $0 { true } else { false } }
    }
}
