// Schedules and performs the deletion of the old data directory after a major upgrade.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A record that the old data directory is to be deleted. It is stored next to the data directory, so that a pending
/// deletion survives a restart of the agent. Old data without such a record is never deleted.
struct PendingOldDataDeletion: Sendable, Hashable {
    enum DeletionScope: String, Sendable, Hashable {
        /// Deletes a replica's entire copy of the old cluster.
        case everything
        /// Deletes only the old cluster's tablespace directories, because they would make a later base backup fail.
        /// This case applies to the primary, whose old cluster shares its table files with the new cluster through hard
        /// links.
        case tablespacesOnly = "tablespaces"
    }

    var path: FilePath
    var scope: DeletionScope

    private static func recordPath(in layout: UpgradeLayout) -> FilePath { layout.sibling(".retired") }

    /// Reads the record, or returns nil if it is missing or invalid. This call blocks.
    static func read(in layout: UpgradeLayout) -> PendingOldDataDeletion? {
        guard let text = try? FileReading.text(recordPath(in: layout)), let json = try? JSON.parse(text),
            let path = json["path"]?.string, let disposal = json["disposal"]?.string.flatMap(DeletionScope.init)
        else { return nil }
        return PendingOldDataDeletion(path: FilePath(path), scope: disposal)
    }

    /// Writes the record, or removes it if `retired` is nil. This call blocks.
    static func writeOrRemoveRecord(_ retired: PendingOldDataDeletion?, in layout: UpgradeLayout) throws(FileError) {
        guard let retired else { return try DurableFile.remove(recordPath(in: layout)) }
        let json: JSONObject = ["path": .string(retired.path.string), "disposal": .string(retired.scope.rawValue)]
        try AtomicFile.write(recordPath(in: layout), json.text())
    }

    /// Deletes the old data and the record. Fails if a server is running on the old data.
    func deleteOldData(in layout: UpgradeLayout) async throws(JobFailure) {
        let (old, current) = await offPool {
            (DataDirectoryVersion.read(path), DataDirectoryVersion.read(layout.dataDirectory))
        }
        // Confirm that the directory holds an older PostgreSQL version before deleting it, because an operator might
        // have put other data at that path.
        if let old, let current, old < current {
            switch scope {
            case .tablespacesOnly:
                try await runFileOperation { () throws(FileError) in try Self.removeTablespaces(of: path, version: old)
                }
            case .everything:
                do throws(RemovalError) { _ = try await DataDirectoryRemoval.remove(path) } catch {
                    throw JobFailure("could not delete \"\(path)\": \(error)")
                }
            }
        }
        try await runFileOperation { () throws(FileError) in try Self.writeOrRemoveRecord(nil, in: layout) }
    }

    /// Removes the tablespace files of the given major version. This call blocks.
    static func removeTablespaces(of data: FilePath, version: Int) throws(FileError) {
        let others = ClusterOnDisk.otherClustersOnHost(excluding: data)
        for directory in try ExternalDirectory.all(of: data) where directory.kind == .tablespace {
            _ = try directory.removeClusterFiles(ClusterOnDisk(data, version: version), others)
        }
    }
}
