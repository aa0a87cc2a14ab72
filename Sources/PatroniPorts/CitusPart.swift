// What a member of a Citus cluster has besides its own cluster: a view of the other groups, and at the coordinator the list
// of all nodes.

import PatroniClusterModel
import PatroniSupport

/// No election depends on it: every group elects its primary by itself.
package struct CitusPart: Sendable {
    package let group: Int
    package let groups: any GroupStore
    /// Nil at workers.
    package let nodes: (any CitusNodeTable)?

    package init(group: Int, groups: any GroupStore, nodes: (any CitusNodeTable)?) {
        self.group = group
        self.groups = groups
        self.nodes = nodes
    }
}

/// The coordinator's `pg_dist_node`, while this member is its primary.
package protocol CitusNodeTable: Sendable {
    /// Brings the table in line with what the store said at `seen`. Returns without waiting for that.
    func compare(_ wanted: [CitusTopology], seen: Moment) async
    /// Takes a notice of a worker's primary, with its group as it is now. For a primary that is about to stop, returns when
    /// clients' statements wait.
    func take(_ notice: CitusNotice, _ wanted: CitusTopology) async
    /// This member is no longer a primary.
    func forget() async
}
