// Identifies a cluster within any kind of DCS.

/// A cluster's name and its location in the DCS.
package struct ClusterID: Sendable, Hashable, CustomStringConvertible {
    /// The path prefix that the clusters in one DCS share. It can be empty.
    package var namespace: String
    package var scope: String
    /// The Citus group, or nil if this is not a Citus cluster.
    package var citusGroup: Int?

    package init(namespace: String, scope: String, citusGroup: Int? = nil) {
        self.namespace = namespace
        self.scope = scope
        self.citusGroup = citusGroup
    }

    package var description: String { citusGroup.map { "\(scope), group \($0)" } ?? scope }
}
