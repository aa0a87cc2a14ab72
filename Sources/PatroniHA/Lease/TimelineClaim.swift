// Reserves the ID of the timeline that a promotion creates.

import PatroniClusterModel

/// PostgreSQL picks the next ID after the timelines that it has seen. Two members that are promoted independently can
/// pick the same ID, which makes their WAL indistinguishable, and a replica that connects to the other one overwrites
/// its own WAL. The DCS therefore assigns each ID only once, before PostgreSQL is promoted.
package struct TimelineClaim: Sendable, Hashable, Codable {
    /// The server's timeline before the promotion.
    package var currentTimeline: Timeline
    /// The timeline that the promotion will create.
    package var newTimeline: Timeline

    private enum CodingKeys: String, CodingKey { case currentTimeline = "own", newTimeline = "new" }

    /// `cluster` must be the most recent view. Members that run Patroni reserve no ID, but they report their timeline.
    /// If `wasStandbyCluster` is true, IDs are left free for the other site, which has its own DCS and might keep
    /// running.
    package init(currentTimeline: Timeline, in cluster: Cluster?, wasStandbyCluster: Bool = false) {
        self.currentTimeline = currentTimeline
        let others =
            (cluster?.members ?? []).compactMap(\.timeline)
            + [cluster?.claimedTimeline, cluster?.timeline]
            .compactMap { $0 }
        let newest = max(currentTimeline, others.max() ?? currentTimeline)
        // A gap of more than a thousand IDs is not caused by promotions, and each skipped ID costs a history file.
        let next = newest.rawValue - currentTimeline.rawValue > Self.maximumSkipped ? currentTimeline.next : newest.next
        newTimeline = wasStandbyCluster ? Timeline(next.rawValue + Self.reservedForOtherSite) : next
    }

    private static let maximumSkipped: UInt32 = 1000
    /// The number of failovers that the other site can have before one site replicates from the other again.
    private static let reservedForOtherSite: UInt32 = 10

    /// The IDs that were assigned to other promotions, which this server might not have seen.
    package var skippedTimelines: [Timeline] { ((currentTimeline.rawValue + 1)..<newTimeline.rawValue).map { Timeline($0) } }
}
