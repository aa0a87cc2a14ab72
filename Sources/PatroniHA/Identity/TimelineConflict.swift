// Detects that this member and the cluster have different timelines with the same ID.

import PatroniClusterModel

extension RuleState {
    /// Returns the last row of the cluster's history if it conflicts with the local timeline, or nil otherwise. There is
    /// a conflict if the switchpoints differ, or if this member created its timeline independently of the recorded
    /// promotion.
    package func conflictingHistoryRow(in cluster: Cluster?, me: MemberName, ownHistoryRow: TimelineHistory.Row?)
        -> TimelineHistory.Row?
    {
        guard let row = cluster?.history?.rows.last else { return nil }
        if let own = ownHistoryRow, own.timeline == row.timeline, own.switchpoint != row.switchpoint {
            return row
        }
        guard let creator = row.newLeader, creator != me else { return nil }
        switch ownTimeline {
        case .createdByOwnPromotion(let own) where own == row.timeline.next: return row
        // Compare the promotion timestamps, because the creator named in the history might be this member under a
        // former name. Equal timestamps mean that this member created the recorded timeline, so there is no conflict.
        case .predatesAgent(let own) where own == row.timeline.next:
            guard let time = row.time, let ownTime = ownHistoryRow?.time, time != ownTime else { return nil }
            return row
        default: return nil
        }
    }
}
