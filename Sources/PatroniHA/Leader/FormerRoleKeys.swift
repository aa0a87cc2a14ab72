// The DCS state that expires when a primary cluster becomes a standby cluster.

import PatroniClusterModel
import PatroniSupport

/// The keys that restrict an election, but no longer describe the data of a standby cluster.
package struct FormerRoleKeys: Sendable, Hashable, Codable, CustomStringConvertible {
    /// A standby cluster does not maintain `/sync`.
    package var sync = false
    /// Set if the data has left the timeline in `/history`, as in the rewind after a drill. A site switchover keeps the key.
    package var history = false
    /// The source's timeline, if `/restore` lists it as replaced. The later restores were discarded with the drill's data.
    package var restoresAfter: Timeline?

    private enum CodingKeys: String, CodingKey { case sync, history, restoresAfter }

    package var description: String {
        [(sync, "/sync"), (history, "/history"), (restoresAfter != nil, "/restore")].filter(\.0).map(\.1)
            .joined(separator: ", ")
    }
}

extension FormerRoleKeys {
    /// Returns nil if the standby leader has nothing to reset.
    init?(_ situation: Situation) {
        guard let cluster = situation.cluster else { return nil }
        self.init(sync: !cluster.sync.isEmpty)
        if let own = situation.timeline {
            let rows = cluster.history?.rows ?? []
            // A member that is still on one of this cluster's own timelines has missed a promotion, and was not rewound.
            let hasMissedPromotion =
                situation.runningServer?.isStreaming != true
                && zip(rows, rows.dropFirst()).contains { $0.newLeader != nil && $1.timeline == own }
            history =
                !rows.isEmpty
                && (own < cluster.timeline ?? own && !hasMissedPromotion || situation.hasConflictingTimeline)
            if situation.runningServer?.isStreaming == true, cluster.currentRestore?.hasReplaced(own) == true {
                restoresAfter = own
            }
        }
        if self == FormerRoleKeys() { return nil }
    }
}
