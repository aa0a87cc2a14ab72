// Selects the HA cycles that are worth recording, and keeps the most recent entries in memory.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The outcome of an HA cycle without its volatile values. Cycles with equal fingerprints are repetitions.
struct CycleFingerprint: Sendable, Hashable {
    private let rules: [String]
    private let reason: Reason?
    private let role: MemberRole
    private let leader: MemberName?
    private let isPaused: Bool

    init(_ cycle: CycleRecord, role: MemberRole) {
        rules = cycle.steps.map(\.verdict.ruleName)
        reason = cycle.finalVerdict?.decision.reason?.withoutVolatileValues
        self.role = role
        leader = cycle.cluster?.leader?.name
        isPaused = cycle.observation.settings.isPaused
    }
}

/// The most recent flight record entries of one member.
package struct FlightLog: Sendable {
    /// How many flight record entries are kept in memory.
    package static let capacity = 96
    /// The minimum interval between entries for a repeated action, such as retrying an unreachable DCS.
    static let repetitionInterval: Duration = .seconds(10)

    package private(set) var entries: [FlightEntry] = []
    private var lastCycle: (fingerprint: CycleFingerprint, at: Moment)?
    /// When a leader lock was last observed.
    package private(set) var leaderLastSeen: Moment?
    private var electionReport: ElectionReport?
    private var lastPeerQuery: (fingerprint: [MemberName: String], at: Moment)?
    /// The interval at which the other members are queried for why they cannot be promoted, while there is no leader
    /// and nothing changes.
    private static let peerQueryInterval: Duration = .seconds(30)

    package init() {}

    /// Prepends the entries that were recorded before the agent restarted.
    package mutating func prepend(_ earlier: [FlightEntry]) { entries = (earlier + entries).suffix(Self.capacity) }

    /// Records a finished HA cycle and the member's resulting role. Returns the entry to write, or nil if nothing has
    /// changed.
    package mutating func record(_ cycle: CycleRecord, role: MemberRole) -> FlightEntry? {
        let fingerprint = CycleFingerprint(cycle, role: role)
        let (previous, seen) = (lastCycle, leaderLastSeen)
        lastCycle = (fingerprint, cycle.began)
        if cycle.cluster?.isLeaderLockFree == false { leaderLastSeen = cycle.began }
        let isRepeated = previous?.fingerprint == fingerprint
        if isRepeated, cycle.actions.isEmpty { return nil }
        // Skip a repeated cycle within the repetition interval. The interval is measured from the last repetition that
        // was written, so that a fast loop is still recorded periodically.
        if isRepeated, let previous, cycle.began - previous.at < Self.repetitionInterval, !cycle.beginsJob {
            lastCycle = previous
            return nil
        }
        var cycle = cycle
        cycle.leaderLastSeen = seen
        let ended = cycle.wallTime(of: cycle.began + cycle.took)
        return record(FlightEntry(at: ended, member: cycle.observation.me, event: .cycle(cycle)))
    }

    /// Appends an entry and drops the oldest entries beyond the capacity.
    @discardableResult
    package mutating func record(_ entry: FlightEntry) -> FlightEntry {
        entries.append(entry)
        if entries.count > Self.capacity { entries.removeFirst(entries.count - Self.capacity) }
        return entry
    }

    /// Stores the election report and returns it if it differs from the last one. Returns nil if there is a leader or
    /// nothing has changed.
    package mutating func updateElection(_ report: ElectionReport?) -> ElectionReport? {
        defer { self.electionReport = report }
        guard let report, report.obstacleCodesByMember != self.electionReport?.obstacleCodesByMember else { return nil }
        return report
    }

    /// Returns true, and records the time, if it is time to query the other members for why they cannot be promoted.
    /// This is needed when the HA cycle reached its decision without querying them.
    package mutating func beginPeerQueryIfDue(_ report: ElectionReport, at now: Moment) -> Bool {
        if let lastPeerQuery, lastPeerQuery.fingerprint == report.obstacleCodesByMember,
            now - lastPeerQuery.at < Self.peerQueryInterval
        {
            return false
        }
        lastPeerQuery = (report.obstacleCodesByMember, now)
        return true
    }

    /// Why each member currently cannot be promoted, or nil while there is a leader.
    package var currentElection: ElectionReport? { electionReport }
}

extension CycleRecord {
    var beginsJob: Bool {
        actions.contains { if case .startJob = $0 { true } else { false } }
    }
}
