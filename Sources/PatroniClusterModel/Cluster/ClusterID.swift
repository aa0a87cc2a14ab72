// Which cluster is meant, in every store.

/// A cluster's name and where it stands.
package struct ClusterID: Sendable, Hashable, CustomStringConvertible {
    /// What the clusters of one store have in common; it may be empty.
    package var namespace: String
    package var scope: String
    /// The Citus group; nil: there are no groups.
    package var group: Int?

    package init(namespace: String, scope: String, group: Int? = nil) {
        self.namespace = namespace
        self.scope = scope
        self.group = group
    }

    package var description: String { group.map { "\(scope), group \($0)" } ?? scope }
}
