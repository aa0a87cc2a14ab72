// All groups of a Citus cluster at once: what its coordinator and patronictl need besides a group's own store.

import PatroniClusterModel
import PatroniSupport

/// Only reads: each group is written by its own members.
package protocol GroupStore: Sendable {
    /// Every group that has keys in the store, as the servers have it now (DCS-060).
    func readGroups(by deadline: Moment) async throws(StoreFailure) -> [Int: Cluster]
    func close() async
}
