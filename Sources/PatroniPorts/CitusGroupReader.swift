// Reads all groups of a Citus cluster, which the coordinator and patronictl need in addition to their own group's keys.

import PatroniClusterModel
import PatroniSupport

/// Read-only access to all groups. Each group's keys are written by its own members.
package protocol CitusGroupReader: Sendable {
    /// Reads the current state of every group that has keys in the DCS (DCS-060).
    func readGroups(by deadline: Moment) async throws(DCSError) -> [Int: Cluster]
    func close() async
}
