// Where a cluster's keys are, in a store that has paths.

import PatroniClusterModel

/// `/<namespace>/<scope>/`, and below it a Citus group's number (DCS-001).
package struct ClusterPath: Sendable, Hashable {
    package let prefix: String

    package init(_ cluster: ClusterID) {
        let space = cluster.namespace.split(separator: "/").joined(separator: "/")
        let group = cluster.group.map { "\($0)/" } ?? ""
        prefix = (space.isEmpty ? "/" : "/\(space)/") + cluster.scope + "/" + group
    }

    package func full(_ key: String) -> String { prefix + key }

    /// The key relative to the cluster; nil when it is none of its keys.
    package func relative(_ path: String) -> String? {
        path.utf8.starts(with: prefix.utf8)
            ? String(decoding: path.utf8.dropFirst(prefix.utf8.count), as: UTF8.self) : nil
    }

    /// The end of the range of all keys with the prefix: the prefix with its last byte, a slash, plus one.
    package var end: String { String(prefix.dropLast()) + "0" }
}
