// The location of a cluster's keys in a DCS with hierarchical paths.

import PatroniClusterModel

/// The prefix `/<namespace>/<scope>/`, followed by the group number in a Citus cluster (DCS-001).
package struct ClusterPath: Sendable, Hashable {
    package let prefix: String

    package init(_ cluster: ClusterID) {
        let space = cluster.namespace.split(separator: "/").joined(separator: "/")
        let group = cluster.citusGroup.map { "\($0)/" } ?? ""
        prefix = (space.isEmpty ? "/" : "/\(space)/") + cluster.scope + "/" + group
    }

    package func absolute(_ key: String) -> String { prefix + key }

    /// Returns the key relative to the cluster path, or nil if the path does not belong to this cluster.
    package func relative(_ path: String) -> String? {
        path.utf8.starts(with: prefix.utf8)
            ? String(decoding: path.utf8.dropFirst(prefix.utf8.count), as: UTF8.self) : nil
    }

    /// The exclusive upper bound for a range query over the cluster's keys. It is the prefix with the final `/`
    /// replaced by the next ASCII character, `0`.
    package var rangeEnd: String { String(prefix.dropLast()) + "0" }
}
