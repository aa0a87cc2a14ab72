// Recognizes a member whose data an operator has restored to an earlier point in time.

import PatroniClusterModel

extension Situation {
    /// This member's timeline began at a recovery target and is newer than any that the DCS records. The last leader's
    /// LSN belongs to the abandoned timeline, so the distance from it is not replication lag.
    ///
    /// False once this agent has seen another leader: the cluster has then continued without the restore.
    var isRestoredToEarlierPoint: Bool {
        guard let row = observation.timelineOrigin, let timeline, timeline > cluster?.timeline ?? Timeline(1),
            observation.lastClusterWithLeader?.leader?.name ?? me == me
        else { return false }
        // PostgreSQL writes these reasons untranslated. A plain promotion has "no recovery target specified".
        return ["before ", "after ", "at restore point ", "reached consistency"].contains { row.reason.hasPrefix($0) }
    }
}
