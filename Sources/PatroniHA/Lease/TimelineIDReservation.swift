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

    /// Chooses the ID of the new timeline. `cluster` must be the most recent DCS read. The timelines in the member keys
    /// are also considered, because members that run Patroni do not reserve IDs.
    ///
    /// - Parameters:
    ///   - wasStandbyCluster: Whether to skip some IDs for use by the former primary site, which has its own DCS and
    ///     might keep running. The gap must not end a restore from the WAL archive.
    ///   - unused: This member's previous reservation, if PostgreSQL has not received the request to promote. It is
    ///     repeated unless another promotion has taken place.
    package init(
        currentTimeline: Timeline, in cluster: Cluster?, wasStandbyCluster: Bool = false,
        unused: TimelineIDReservation? = nil
    ) {
        let used = ((cluster?.members ?? []).map(\.timeline) + [cluster?.timeline]).compactMap { $0 }
            .reduce(currentTimeline, max)
        if let unused, unused.currentTimeline == currentTimeline, used < unused.newTimeline,
            cluster?.newestReservedTimeline == unused.newTimeline
        {
            self = unused
            return
        }
        self.currentTimeline = currentTimeline
        let newest = max(used, cluster?.newestReservedTimeline ?? used)
        // Ignore a timeline ID that is more than 1000 ahead of the current one. Real promotions do not produce such a
        // gap, and each skipped ID would need a history file.
        let next =
            newest.rawValue - currentTimeline.rawValue > Self.maximumSkippedTimelineIDs
            ? currentTimeline.next : newest.next
        newTimeline = wasStandbyCluster ? Timeline(next.rawValue + Self.timelineIDsLeftForOtherSite) : next
    }

    private static let maximumSkippedTimelineIDs: UInt32 = 1000
    /// The number of timeline IDs that a standby cluster skips when it is promoted. The former primary site can fail
    /// over this many times without creating a duplicate ID.
    private static let timelineIDsLeftForOtherSite: UInt32 = 10

    /// The timeline IDs between the current and the new timeline. They were assigned to other promotions, which this
    /// server might not have seen.
    package var skippedTimelines: [Timeline] {
        ((currentTimeline.rawValue + 1)..<newTimeline.rawValue).map { Timeline($0) }
    }
}
