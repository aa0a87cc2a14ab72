// What a member reports about committed restores and upgrades whose plans the DCS has lost.

import PatroniSupport

/// With it, a member that was down during such an operation learns that its data was replaced.
package struct ReplacedData: Sendable, Hashable, Codable {
    /// The identifiers that the cluster had before its major upgrades.
    package var systemIdentifiers: [SystemIdentifier]
    /// The first timeline of the last restore.
    package var beforeTimeline: Timeline?

    private enum CodingKeys: String, CodingKey {
        case systemIdentifiers = "system_identifiers", beforeTimeline = "before_timeline"
    }

    package static let statusPageKey = "replaced_data"

    package init(systemIdentifiers: [SystemIdentifier] = [], beforeTimeline: Timeline? = nil) {
        (self.systemIdentifiers, self.beforeTimeline) = (systemIdentifiers, beforeTimeline)
    }

    /// Returns nil if none of the cluster's plans has committed.
    package init?(in cluster: Cluster) {
        self.init(
            systemIdentifiers: MajorUpgrade.current(in: cluster)?.allIdentifiers.dropLast() ?? [],
            beforeTimeline: cluster.currentRestore?.switches.last?.timeline)
        if self == ReplacedData() { return nil }
    }

    package init?(statusPage page: JSON) {
        guard let reported = try? page[Self.statusPageKey]?.decoded(Self.self) else { return nil }
        self = reported
    }
}
