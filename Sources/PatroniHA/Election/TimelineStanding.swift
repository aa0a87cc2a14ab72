// Compares this member's timeline with the one that the last leader recorded in the DCS (HA-097).

import PatroniClusterModel

extension Situation {
    /// The timeline that this member must have reached, or nil if there is no such requirement. A standby cluster follows
    /// the timelines of its source, and `/sync` can name a leader that has not updated the history yet.
    private var requiredTimeline: Timeline? { isStandbyCluster || isLeaderInSyncKey ? nil : cluster?.timeline }

    /// The reason not to promote this member if its timeline is older than the recorded one, or has the same ID but comes
    /// from another promotion.
    var outdatedTimelineReason: Reason? {
        guard let recorded = requiredTimeline, let own = timeline, own < recorded || hasConflictingTimeline else {
            return nil
        }
        return .olderTimeline(own: own, recorded: recorded)
    }

    /// Whether `pg_control` shows that this member has never reached the recorded timeline.
    package var isBehindRecordedTimeline: Bool {
        guard let recorded = requiredTimeline, let own = controlData?.newestTimeline else { return false }
        return own < recorded
    }

    /// Whether this member's timeline has the same ID as the timeline recorded in the DCS, but was created by a
    /// different promotion.
    package var hasConflictingTimeline: Bool {
        timeline != nil
            && ruleState.conflictingHistoryRow(in: cluster, me: me, ownHistoryRow: observation.lastTimelineSwitch)?
                .timeline.next == timeline
    }
}
