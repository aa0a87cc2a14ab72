// Reserves the ID of the timeline that a promotion creates.

import PatroniClusterModel

/// A timeline ID that is reserved in the DCS before PostgreSQL is promoted, so that each ID is assigned only once.
///
/// PostgreSQL picks the next ID after the timelines that it has seen, so two members that are promoted independently
/// can pick the same ID. Their WAL is then indistinguishable, and a replica that switches from one timeline to the
/// other overwrites its own WAL.
package struct TimelineIDReservation: Sendable, Hashable, Codable {
    /// The server's timeline before the promotion.
    package var currentTimeline: Timeline
    /// The timeline that the promotion will create.
    package var newTimeline: Timeline

    private enum CodingKeys: String, CodingKey { case currentTimeline = "own", newTimeline = "new" }

    /// Chooses the ID of the new timeline. `cluster` must be the most recent DCS read. The timelines that members
    /// report are considered too, because members that run Patroni reserve no ID. If `wasStandbyCluster` is true, some
    /// IDs are left free for the other site, which has its own DCS and might keep running.
    package init(currentTimeline: Timeline, in cluster: Cluster?, wasStandbyCluster: Bool = false) {
        self.currentTimeline = currentTimeline
        let others =
            (cluster?.members ?? []).compactMap(\.timeline)
            + [cluster?.newestReservedTimeline, cluster?.timeline]
            .compactMap { $0 }
        let newest = max(currentTimeline, others.max() ?? currentTimeline)
        // Ignore a timeline ID that is more than a thousand ahead. Such a gap is not caused by promotions, and each
        // skipped ID needs a history file.
        let next =
            newest.rawValue - currentTimeline.rawValue > Self.maximumSkippedTimelineIDs
            ? currentTimeline.next : newest.next
        newTimeline = wasStandbyCluster ? Timeline(next.rawValue + Self.timelineIDsLeftForOtherSite) : next
    }

    private static let maximumSkippedTimelineIDs: UInt32 = 1000
    /// The number of timeline IDs that a promoted standby cluster leaves free. The other site can have this many
    /// failovers before one site replicates from the other again.
    private static let timelineIDsLeftForOtherSite: UInt32 = 10

    /// The timeline IDs between the current and the new timeline. They were assigned to other promotions, which this
    /// server might not have seen.
    package var skippedTimelines: [Timeline] {
        ((currentTimeline.rawValue + 1)..<newTimeline.rawValue).map { Timeline($0) }
    }
}
