// The old data directory after an upgrade, as long as a part of it is still to be deleted.

import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Recorded beside the data directory, so that the deletion survives a restart of the agent. Data without a record are never
/// deleted.
struct RetiredData: Sendable, Hashable {
    enum Disposal: String, Sendable, Hashable {
        /// A replica's copy of the old cluster.
        case everything
        /// The primary's old cluster shares its files with the new one, so it is not a copy. Its directories in the tablespaces
        /// would make a later base backup fail.
        case tablespaces
    }

    var path: FilePath
    var disposal: Disposal

    private static func file(_ layout: UpgradeLayout) -> FilePath { layout.sibling(".retired") }

    /// Blocking.
    static func read(in layout: UpgradeLayout) -> RetiredData? {
        guard let text = try? FileReading.text(file(layout)), let json = try? JSON.parse(text),
            let path = json["path"]?.string, let disposal = json["disposal"]?.string.flatMap(Disposal.init)
        else { return nil }
        return RetiredData(path: FilePath(path), disposal: disposal)
    }

    /// Nil removes the record. Blocking.
    static func record(_ retired: RetiredData?, in layout: UpgradeLayout) throws(FileError) {
        guard let retired else { return try DurableFile.remove(file(layout)) }
        let json: JSONObject = ["path": .string(retired.path.string), "disposal": .string(retired.disposal.rawValue)]
        try AtomicFile.write(file(layout), json.text())
    }

    /// Refuses while a server is running on the old data.
    func dispose(in layout: UpgradeLayout) async throws(JobFailure) {
        let (old, current) = await offPool {
            (DataDirectoryVersion.read(path), DataDirectoryVersion.read(layout.data))
        }
        // An operator might have put something else there.
        if let old, let current, old < current {
            switch disposal {
            case .tablespaces:
                try await withFiles { () throws(FileError) in try Self.removeTablespaces(of: path, version: old) }
            case .everything:
                do throws(RemovalError) { _ = try await DataDirectoryRemoval.remove(path) } catch {
                    throw JobFailure("could not delete \"\(path)\": \(error)")
                }
            }
        }
        try await withFiles { () throws(FileError) in try Self.record(nil, in: layout) }
    }

    /// Blocking.
    static func removeTablespaces(of data: FilePath, version: Int) throws(FileError) {
        let others = ClusterOnDisk.others(than: data)
        for folder in try OutsideFolder.all(of: data) where folder.kind == .tablespace {
            _ = try folder.empty(ClusterOnDisk(data, version: version), others)
        }
    }
}
