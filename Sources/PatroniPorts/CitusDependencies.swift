// The additional dependencies of a Citus member: read access to the other groups and, on the coordinator, the node
// table.

import PatroniClusterModel
import PatroniSupport

/// The Citus dependencies of an agent. No election depends on them, because each group elects its own primary.
package struct CitusDependencies: Sendable {
    package let group: Int
    package let groups: any CitusGroupReader
    /// The coordinator's node table, or nil on a worker.
    package let nodes: (any CitusNodeTable)?

    package init(group: Int, groups: any CitusGroupReader, nodes: (any CitusNodeTable)?) {
        self.group = group
        self.groups = groups
        self.nodes = nodes
    }
}

/// The coordinator's `pg_dist_node`, while this member is its primary.
package protocol CitusNodeTable: Sendable {
    /// Starts to update the table to the topology that was read from the DCS at `seen`. It returns without waiting for
    /// the update.
    func reconcile(_ desired: [CitusTopology], seen: Moment) async
    /// Handles a notification from a worker's primary, given the current topology of its group. If that primary is
    /// about to stop, it returns once client statements are paused.
    func handle(_ notice: CitusWorkerNotification, _ desired: CitusTopology) async
    /// Discards all state, because this member is no longer a primary.
    func reset() async
}
