// The additional dependencies of a Citus member: read access to the other groups and, on the coordinator, the node
// table.

import PatroniClusterModel
import PatroniSupport

/// The additional dependencies of an agent in a Citus cluster. No election depends on them, because each Citus group
/// elects its own primary.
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

/// Updates `pg_dist_node` on the Citus coordinator. It is used while this member is the coordinator's primary.
package protocol CitusNodeTable: Sendable {
    /// Starts to update `pg_dist_node` to the topology that was read from the DCS at the time `seen`. The method
    /// returns without waiting for the update.
    func reconcile(_ desired: [CitusTopology], seen: Moment) async
    /// Handles a notification from a worker's primary, given the current topology of that worker's group. If the
    /// worker's primary is about to stop, the method returns once client statements are paused.
    func handle(_ notice: CitusWorkerNotification, _ desired: CitusTopology) async
    /// Discards all state, because this member is no longer a primary.
    func reset() async
}
