// The snapshot restores that this node has started and completed.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A record of the restore IDs that this node has used. A restore ID determines etcd's cluster and member IDs. A node
/// must never use the same restore ID twice, because its etcd member would lose the votes and log entries that it has
/// acknowledged.
struct RestoreJournal: Sendable, Equatable {
    /// The IDs of the completed restores, oldest first.
    var completedRestoreIDs: [String] = []
    /// Whether a restore is replacing the etcd data. etcd is not allowed to start during that time, because an empty
    /// data directory would make it bootstrap a second cluster.
    var isReplacingData = false

    private static func file(_ layout: NodeLayout) -> FilePath {
        layout.etcdConfigurationDirectory.appending("restores.json")
    }

    static func read(_ layout: NodeLayout) throws(NodeError) -> RestoreJournal {
        guard FileReading.exists(file(layout)) else { return RestoreJournal() }
        guard let json = try? JSON.parse(try OwnedFile.read(file(layout))) else {
            throw NodeError("could not read \"\(file(layout))\"")
        }
        return RestoreJournal(
            completedRestoreIDs: json["completed"].stringArray, isReplacingData: json["replacing_data"] == true)
    }

    func write(_ layout: NodeLayout) throws(NodeError) {
        let json: JSON = ["completed": JSON(strings: completedRestoreIDs), "replacing_data": .bool(isReplacingData)]
        try OwnedFile.write(Self.file(layout), json.text() + "\n", for: .all)
    }
}
