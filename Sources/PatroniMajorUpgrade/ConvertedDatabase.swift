// Swaps a completed new cluster with the data directory, or rolls the upgrade back before the swap.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The contents of a marker file that shows that the new cluster is complete. The file is written to the upgrade
/// workspace after pg_upgrade or the base backup has succeeded. From then on, only the DCS determines whether the old
/// or the new cluster is valid.
struct ConvertedDatabase: Sendable, Hashable {
    var systemIdentifier: SystemIdentifier
    var oldVersion: Int
    /// The directory of the new binaries.
    var binDirectory: FilePath
    /// The path to which the old data directory is renamed. Earlier releases did not record it.
    var retiredPath: FilePath?
    /// The target of the `pg_wal` symbolic link.
    var walDirectory: FilePath?
    /// Which part of the old cluster's data is deleted, or nil to keep all of it until the operator deletes it.
    var disposal: RetiredData.Disposal?

    static func marker(_ layout: UpgradeLayout) -> FilePath { layout.workspace.path.appending("converted") }

    /// Reads the marker, or returns nil if it is missing or invalid. This call blocks.
    static func read(in layout: UpgradeLayout) -> ConvertedDatabase? {
        guard let text = try? FileReading.text(marker(layout)), let json = try? JSON.parse(text),
            let identifier = json["identifier"]?.string.flatMap(SystemIdentifier.init),
            let version = json["old_version"]?.int, let binaries = json["bin_dir"]?.string
        else { return nil }
        return ConvertedDatabase(
            systemIdentifier: identifier, oldVersion: Int(version), binDirectory: FilePath(binaries),
            retiredPath: json["retired"]?.string.map { FilePath($0) },
            walDirectory: json["wal_dir"]?.string.map { FilePath($0) },
            disposal: json["disposal"]?.string.flatMap(RetiredData.Disposal.init))
    }

    /// Writes the marker durably. This call blocks.
    func write(in layout: UpgradeLayout) throws(FileError) {
        let json: JSONObject = [
            "identifier": .string(systemIdentifier.text), "old_version": .int(Int64(oldVersion)),
            "bin_dir": .string(binDirectory.string), "retired": .init(retiredPath?.string),
            "wal_dir": .init(walDirectory?.string),
            "disposal": .init(disposal?.rawValue),
        ]
        try AtomicFile.write(Self.marker(layout), json.text())
        try DurableFile.syncDirectory(layout.dataDirectory.removingLastComponent())
    }

    /// Makes the new cluster the data directory and returns the path to which the old data directory was moved. This
    /// method can be repeated after an interruption at any point. `current` is the directory of the binaries in use.
    /// This call blocks.
    func swapIntoPlace(in layout: UpgradeLayout, binaries current: FilePath) throws(FileError) -> FilePath {
        var old = retiredPath ?? layout.sibling("-old-\(oldVersion)")
        let staged = layout.stagedDirectory
        if FileReading.exists(staged) {
            if FileReading.exists(layout.dataDirectory) {
                if FileReading.exists(old) { old = layout.retiredPath(version: oldVersion) }
                try DurableFile.move(layout.dataDirectory, to: old)
            }
            if let walDirectory { try ExternalWALDirectory(layout).handOver(walDirectory, retired: old) }
            if current != binDirectory {
                try BinDirectoryOverride.write(binDirectory, insteadOf: current, for: layout.configuredDataDirectory)
            }
            try RetiredData.record(disposal.map { RetiredData(path: old, disposal: $0) }, in: layout)
            try DurableFile.move(staged, to: layout.dataDirectory)
        }
        try DurableFile.remove(Self.marker(layout))
        try layout.workspace.remove()
        return old
    }
}

extension UpgradeLayout {
    /// Terminates the upgrade's processes, makes the old cluster startable again and removes the new cluster. This
    /// method is idempotent.
    func rollBack(time: any TimeSource) async throws(JobFailure) {
        // Cleanup must complete even if the job was cancelled. It runs as a child job, because waits return immediately
        // in a cancelled task.
        try await ChildJob { () async throws(JobFailure) in try await removeNewCluster(time: time) }.finish()
    }

    private func removeNewCluster(time: any TimeSource) async throws(JobFailure) {
        let (staged, isPresent) = await offPool { (self.stagedDirectory, FileReading.exists(workspace.path)) }
        guard isPresent else { return }
        try await workspace.terminateProcesses(on: [dataDirectory, staged], time: time)
        try await runFileOperation { () throws(FileError) in
            let marker = ConvertedDatabase.marker(self)
            if FileReading.exists(marker), FileReading.exists(staged), !FileReading.exists(dataDirectory) {
                throw FileError("return to the old cluster in", dataDirectory, .notFound)
            }
            try restoreControlFile()
            try DurableFile.remove(marker)
            try StagedTablespaces(self).removeLeftovers()
        }
        // Remove the new cluster's tablespace files only if its PG_VERSION exists. Without the version, those files
        // cannot be distinguished from the old cluster's.
        if await offPool({ DataDirectoryVersion.read(staged) }) != nil {
            do throws(RemovalError) { _ = try await DataDirectoryRemoval.remove(staged) } catch {
                throw JobFailure("could not remove \"\(staged)\": \(error)")
            }
        }
        try await runFileOperation { () throws(FileError) in
            try FileTree.remove(staged)
            try workspace.remove()
        }
    }

    /// Restores the control file, which pg_upgrade renames before it links the first table. The old cluster is intact
    /// as long as the new one has not served a client. This call blocks.
    func restoreControlFile() throws(FileError) {
        let (control, disabled) = (
            dataDirectory.appending("global/pg_control"), dataDirectory.appending("global/pg_control.old")
        )
        if !FileReading.exists(control), FileReading.exists(disabled) {
            try DurableFile.move(disabled, to: control)
        }
    }
}
