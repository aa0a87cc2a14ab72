// Swaps a completed new cluster with the data directory, or rolls the upgrade back before the swap.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A marker file that records that the new cluster is complete. It is written to the upgrade workspace after pg_upgrade
/// or the base backup has succeeded. From then on, the upgrade state in the DCS determines whether the new cluster is
/// activated or rolled back.
struct UpgradedClusterMarker: Sendable, Hashable {
    var systemIdentifier: SystemIdentifier
    var oldVersion: Int
    /// The directory of the new binaries.
    var binDirectory: FilePath
    /// The path to which the old data directory is renamed. Earlier releases did not record it.
    var oldDataDestination: FilePath?
    /// The target of the `pg_wal` symbolic link.
    var walDirectory: FilePath?
    /// Which part of the old cluster's data is deleted, or nil to keep all of it until the operator deletes it.
    var oldDataDeletionScope: PendingOldDataDeletion.DeletionScope?
    /// Whether a replica has linked the old cluster's files, which must then be disabled as pg_upgrade does it.
    var isLinked = false

    static func markerPath(in layout: UpgradeLayout) -> FilePath { layout.workspace.path.appending("converted") }

    /// Reads the marker, or returns nil if it is missing or invalid. This call blocks.
    static func read(in layout: UpgradeLayout) -> UpgradedClusterMarker? {
        guard let text = try? FileReading.text(markerPath(in: layout)), let json = try? JSON.parse(text),
            let identifier = json["identifier"]?.string.flatMap(SystemIdentifier.init),
            let version = json["old_version"]?.int, let binaries = json["bin_dir"]?.string
        else { return nil }
        return UpgradedClusterMarker(
            systemIdentifier: identifier, oldVersion: Int(version), binDirectory: FilePath(binaries),
            oldDataDestination: json["retired"]?.string.map { FilePath($0) },
            walDirectory: json["wal_dir"]?.string.map { FilePath($0) },
            oldDataDeletionScope: json["disposal"]?.string.flatMap(PendingOldDataDeletion.DeletionScope.init),
            isLinked: json["linked"] == true)
    }

    /// Writes the marker durably. This call blocks.
    func write(in layout: UpgradeLayout) throws(FileError) {
        var json: JSONObject = [
            "identifier": .string(systemIdentifier.text), "old_version": .int(Int64(oldVersion)),
            "bin_dir": .string(binDirectory.string), "retired": .init(oldDataDestination?.string),
            "wal_dir": .init(walDirectory?.string),
            "disposal": .init(oldDataDeletionScope?.rawValue),
        ]
        if isLinked { json["linked"] = true }
        try AtomicFile.write(Self.markerPath(in: layout), json.text())
        try DurableFile.syncDirectory(layout.dataDirectory.removingLastComponent())
    }

    /// Makes the new cluster the data directory and returns the path to which the old data directory was moved. This
    /// method can be repeated after an interruption at any point. `current` is the directory of the binaries in use.
    /// This call blocks.
    func swapIntoPlace(in layout: UpgradeLayout, binaries current: FilePath) throws(FileError) -> FilePath {
        var old = oldDataDestination ?? layout.sibling("-old-\(oldVersion)")
        let staged = layout.newClusterStagingDirectory
        if FileReading.exists(staged) {
            if FileReading.exists(layout.dataDirectory) {
                if isLinked { try layout.disableControlFile() }
                if FileReading.exists(old) { old = layout.unusedPathForOldData(version: oldVersion) }
                try DurableFile.move(layout.dataDirectory, to: old)
            }
            if let walDirectory {
                try ExternalWALDirectory(layout).replaceOldWALWithNew(in: walDirectory, oldDataDirectory: old)
            }
            try? FileTree.remove(AgentFile.walReserve.path(in: old))
            if current != binDirectory {
                try BinDirectoryOverride.write(binDirectory, insteadOf: current, for: layout.configuredDataDirectory)
            }
            try PendingOldDataDeletion.writeOrRemoveRecord(
                oldDataDeletionScope.map { PendingOldDataDeletion(path: old, scope: $0) }, in: layout)
            try DurableFile.move(staged, to: layout.dataDirectory)
        }
        try DurableFile.remove(Self.markerPath(in: layout))
        try layout.workspace.remove()
        return old
    }
}

extension UpgradeLayout {
    /// Terminates the upgrade's processes, makes the old cluster startable again and removes the new cluster. This
    /// method is idempotent.
    func rollBack(time: any TimeSource) async throws(JobFailure) {
        // Run the cleanup in its own task so that it completes even if the job was cancelled. In a cancelled task,
        // waits return immediately.
        try await JobSubtask { () async throws(JobFailure) in try await removeNewCluster(time: time) }
            .waitUntilFinished()
    }

    private func removeNewCluster(time: any TimeSource) async throws(JobFailure) {
        let (staged, isPresent) = await offPool {
            (self.newClusterStagingDirectory, FileReading.exists(workspace.path))
        }
        guard isPresent else { return }
        try await workspace.terminateProcesses(on: [dataDirectory, staged], time: time)
        try await runFileOperation { () throws(FileError) in
            let marker = UpgradedClusterMarker.markerPath(in: self)
            if FileReading.exists(marker), FileReading.exists(staged), !FileReading.exists(dataDirectory) {
                throw FileError("restore the old data directory", dataDirectory, .notFound)
            }
            try restoreControlFile()
            try DurableFile.remove(marker)
            try StagedTablespaces(self).removeStagingDirectories()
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
        if !FileReading.exists(controlFile), FileReading.exists(disabledControlFile) {
            try DurableFile.move(disabledControlFile, to: controlFile)
        }
    }

    /// This call blocks.
    fileprivate func disableControlFile() throws(FileError) {
        if FileReading.exists(controlFile) { try DurableFile.move(controlFile, to: disabledControlFile) }
    }

    var controlFile: FilePath { dataDirectory.appending("global/pg_control") }
    private var disabledControlFile: FilePath { controlFile.appendingSuffix(".old") }
}
