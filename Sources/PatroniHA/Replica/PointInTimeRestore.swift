// Recognizes a member whose data an operator has restored to an earlier point in time.

import PatroniClusterModel

extension Situation {
    /// Whether this member's data was restored by point-in-time recovery. That is the case if its timeline began at a
    /// recovery target and is newer than any timeline in the DCS. The last leader's LSN then belongs to the abandoned
    /// timeline, so the distance from that LSN is not replication lag.
    ///
    /// The value is false once this agent has seen another leader, because the cluster has then continued without the
    /// restore.
    var isRestoredToEarlierPoint: Bool {
        guard let row = observation.lastTimelineSwitch, let timeline,
            timeline > cluster?.timeline ?? Timeline(1),
            observation.lastClusterWithLeader?.leader?.name ?? me == me
        else { return false }
        // Detect a recovery target from the reason text in the timeline history file. PostgreSQL never translates that
        // text. A regular promotion has the reason "no recovery target specified".
        return ["before ", "after ", "at restore point ", "reached consistency"].contains { row.reason.hasPrefix($0) }
    }
}
