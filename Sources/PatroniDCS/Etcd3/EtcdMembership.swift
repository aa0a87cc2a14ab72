// The identity of the etcd member that `patroni init` or `patroni join` runs on this node.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Identifies this node's etcd member. The node belongs to the cluster only while etcd lists this member. etcd never
/// reuses a member ID, so a replacement node is a different member even if it has the same name and address.
package struct EtcdMembership: Sendable, Equatable {
    package var clusterID: String
    package var memberID: String
    package var peerURL: String
    /// Whether an etcd quorum has confirmed that this member was removed. The flag is saved to disk, so that the agent
    /// detects the removal even if no other node is reachable.
    package var isRemoved = false

    package init(clusterID: String, memberID: String, peerURL: String) {
        (self.clusterID, self.memberID, self.peerURL) = (clusterID, memberID, peerURL)
    }

    package static func path(scope: String) -> FilePath {
        FilePath("/var/lib/patroni").appending("\(scope).membership.json")
    }

    /// Reads the membership file, or returns nil on a node that runs no etcd member. This call blocks.
    package static func read(_ path: FilePath) -> EtcdMembership? {
        guard let json = try? JSON.parse(try FileReading.bytes(path)), let clusterID = json["cluster_id"]?.string,
            let memberID = json["member_id"]?.string, let peerURL = json["peer_url"]?.string
        else { return nil }
        var membership = EtcdMembership(clusterID: clusterID, memberID: memberID, peerURL: peerURL)
        membership.isRemoved = json["removed"] == true
        return membership
    }

    package var json: JSON {
        [
            "cluster_id": .string(clusterID), "member_id": .string(memberID), "peer_url": .string(peerURL),
            "removed": .bool(isRemoved),
        ]
    }

    /// The body of a linearizable `kv/range` request. Sending it before `cluster/member/list` makes the server catch up
    /// with the etcd cluster. This is necessary because etcd 3.4 returns the member list from the server's local state.
    package static let linearizableReadRequestBody: JSONObject = ["key": "AA==", "count_only": true]

    /// Whether a response to `cluster/member/list` proves that this node is no longer an etcd member. A snapshot
    /// restore assigns new cluster and member IDs, so if the cluster ID differs, the node is identified by its peer
    /// URL.
    package func isAbsent(from response: JSON) -> Bool {
        guard let members = response["members"]?.array, !members.isEmpty else { return false }
        if response["header"]?["cluster_id"]?.string == clusterID {
            return !members.contains { $0["ID"]?.string == memberID }
        }
        return !members.contains { $0["peerURLs"]?.array?.contains(.string(peerURL)) == true }
    }

    package static let removalMessage = "this node was removed from the cluster"
    package static let removalHint =
        "To add it again, run \"patroni leave\", move the data directory away, and run \"patroni join\"."
}
