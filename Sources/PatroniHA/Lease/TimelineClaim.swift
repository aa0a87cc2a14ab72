// The number of the timeline that a promotion begins.

import PatroniClusterModel

/// PostgreSQL counts on from the timelines that it knows. Two members that don't know of each other's promotion give their
/// timelines the same number, and nothing tells their WAL apart any more: a standby that connects to the other one overwrites
/// its own. So the store gives every number out once, before PostgreSQL is told.
package struct TimelineClaim: Sendable, Hashable, Codable {
    /// The server's timeline before the promotion.
    package var own: Timeline
    /// The timeline that the promotion is to begin.
    package var new: Timeline

    private enum CodingKeys: String, CodingKey { case own, new }

    /// - Parameters:
    ///   - cluster: the newest view there is. Members that run Patroni claim no number, but report their timeline.
    ///   - wasStandbyCluster: the other site may go on, and has a store of its own.
    package init(own: Timeline, in cluster: Cluster?, wasStandbyCluster: Bool = false) {
        self.own = own
        let others =
            (cluster?.members ?? []).compactMap(\.timeline)
            + [cluster?.claimedTimeline, cluster?.timeline]
            .compactMap { $0 }
        let newest = max(own, others.max() ?? own)
        // A gap of more than a thousand comes from elsewhere, not from promotions, and every number left out costs a file.
        let next = newest.rawValue - own.rawValue > Self.mostSkipped ? own.next : newest.next
        new = wasStandbyCluster ? Timeline(next.rawValue + Self.leftToOtherSite) : next
    }

    private static let mostSkipped: UInt32 = 1000
    /// How many times the other site may fail over until one of the two follows the other again.
    private static let leftToOtherSite: UInt32 = 10

    /// Numbers given to other promotions, of which this server may not know.
    package var skipped: [Timeline] { ((own.rawValue + 1)..<new.rawValue).map { Timeline($0) } }
}
