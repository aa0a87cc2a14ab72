// Measures the write downtime of an upgrade or a restore.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

/// Measures write downtime, from the primary's shutdown until a write succeeds again.
struct WriteDowntimeTracker {
    private var startedAt: Moment?
    /// Whether the primary had already shut down before the command started to watch the plan.
    private var beganBeforeMonitoring: Bool

    init(_ first: some ReplacementPlan) { beganBeforeMonitoring = first.blocksWrites }

    var isOngoing: Bool { startedAt != nil }

    mutating func observe(_ plan: some ReplacementPlan, at now: Moment) {
        if plan.blocksWrites { startedAt = startedAt ?? now }
    }

    /// Stops the measurement and returns a message that reports the write downtime. Returns nil if writes were never
    /// interrupted.
    mutating func finishAndDescribe(at now: Moment) -> String? {
        guard let startedAt else { return nil }
        defer { (self.startedAt, beganBeforeMonitoring) = (nil, false) }
        return "Write downtime: \(beganBeforeMonitoring ? "at least " : "")\((now - startedAt).secondsRoundedUp) s"
    }
}

extension ControlSession {
    /// Queries the leader to check whether it accepts writes. The plan in the DCS is not sufficient, because
    /// PostgreSQL might still be restarting after an abort, or commits might be waiting for a synchronous standby.
    func acceptsWrites(_ cluster: Cluster) async -> Bool {
        guard let leader = cluster.leaderMember, leader.isRunning else { return false }
        switch WriteReport(json: await fetchJSON("writes", from: leader, within: .seconds(6)))?.outcome {
        case .written, .readOnly, .loginRefused: return true
        case .unconfirmedByStandbys, .connectionRefused, .timedOut, nil: return false
        }
    }
}
