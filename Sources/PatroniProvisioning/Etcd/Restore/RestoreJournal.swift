// The snapshot restores that this node has started and completed.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A restore's ID determines etcd's cluster and member IDs. It is never used twice on a node, because the member would
/// lose the votes and log entries that it has acknowledged.
struct RestoreJournal: Sendable, Equatable {
    /// The IDs of the completed restores, oldest first.
    var completed: [String] = []
    /// While this is set, etcd is not allowed to start, because its data directory might be empty and it could
    /// bootstrap a second cluster.
    var isReplacingData = false

    private static func file(_ layout: NodeLayout) -> FilePath { layout.etcdConfigurationDirectory.appending("restores.json") }

    static func read(_ layout: NodeLayout) throws(NodeError) -> RestoreJournal {
        guard FileReading.exists(file(layout)) else { return RestoreJournal() }
        guard let json = try? JSON.parse(try OwnedFile.read(file(layout))) else {
            throw NodeError("could not read \"\(file(layout))\"")
        }
        return RestoreJournal(completed: json["completed"].stringArray, isReplacingData: json["replacing_data"] == true)
    }

    func write(_ layout: NodeLayout) throws(NodeError) {
        let json: JSON = ["completed": JSON(strings: completed), "replacing_data": .bool(isReplacingData)]
        try OwnedFile.write(Self.file(layout), json.text() + "\n", for: .all)
    }
}
