// Reads the groups of a Citus cluster. Each group has its own directory below the cluster path.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Reading all Citus groups requires a client whose cluster path does not include a group number.
extension PathBasedDCSClient: CitusGroupReader {
    package func readGroups(by deadline: Moment) async throws(DCSError) -> [Int: Cluster] {
        var groups: [Int: [String: StoredKey]] = [:]
        for (path, key) in try await backend.readAll(isNewest: true, by: deadline) {
            let parts = path.split(separator: "/", maxSplits: 1)
            guard parts.count == 2, let group = CitusGroup.parseGroupNumber(parts[0]) else { continue }
            groups[group, default: [:]][String(parts[1])] = key
        }
        return groups.mapValues { Cluster(keys: $0) }
    }
}
