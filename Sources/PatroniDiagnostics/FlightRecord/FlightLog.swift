// Selects the HA cycles that are worth recording, and keeps the most recent entries in memory.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A summary of an HA cycle's outcome, used to detect repeated cycles. It omits values that change in every cycle, such
/// as lag.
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
    /// How often to query the other members for why they cannot be promoted, while the cluster has no leader and the
    /// reasons are unchanged.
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
        // Record identical HA cycles at most once per `repetitionInterval`. Keep the time of the last recorded cycle,
        // so that skipped cycles do not extend the interval.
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

    /// Stores the latest reasons why members cannot be promoted. Returns the report if those reasons have changed, or
    /// nil if they are unchanged or there is a leader.
    package mutating func updateElection(_ report: ElectionReport?) -> ElectionReport? {
        defer { self.electionReport = report }
        guard let report, report.obstacleCodesByMember != self.electionReport?.obstacleCodesByMember else { return nil }
        return report
    }

    /// Returns whether it is time to query the other members for why they cannot be promoted, and if so restarts the
    /// query interval. The query is needed if the HA cycle did not contact them.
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
