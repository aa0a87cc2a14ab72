// The additional dependencies of a Citus member: read access to the other groups and, on the coordinator, the node
// table.

import PatroniClusterModel
import PatroniSupport

/// The additional dependencies of an agent in a Citus cluster. No election depends on them, because each Citus group
/// elects its own primary.
package struct CitusDependencies: Sendable {
    package let group: Int
    package let groupReader: any CitusGroupReader
    /// The coordinator's node table, or nil on a worker.
    package let nodeTable: (any CitusNodeTable)?

    package init(group: Int, groupReader: any CitusGroupReader, nodeTable: (any CitusNodeTable)?) {
        self.group = group
        self.groupReader = groupReader
        self.nodeTable = nodeTable
    }
}

/// Updates `pg_dist_node` on the Citus coordinator. It is used while this member is the coordinator's primary.
package protocol CitusNodeTable: Sendable {
    /// Starts updating `pg_dist_node` to the `desired` topology, and returns without waiting. `observedAt` is when the
    /// topology was read from the DCS.
    func reconcile(_ desired: [CitusTopology], observedAt seen: Moment) async
    /// Handles a notification from a worker's primary, given the current topology of that worker's group. If the
    /// worker's primary is about to stop, the method returns once client statements are paused.
    func handle(_ notice: CitusWorkerNotification, topology desired: CitusTopology) async
    /// Discards all state, because this member is no longer a primary.
    func reset() async
}
