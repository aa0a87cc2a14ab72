// The directories into which a backup is restored in place, so that unchanged files are kept.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// From ``prepare()`` until ``complete(with:replayingTo:)``, the data directory counts as incomplete, even if the agent exits and
/// the restore program finishes alone. All methods block.
package struct DeltaRestoreTarget: Sendable {
    /// The restore program must add this setting to `postgresql.auto.conf` before it writes the control file.
    package static let unfinishedSetting = "patroni.unfinished_rebuild"

    /// The location of each of the backup's tablespaces on this node, by OID.
    package private(set) var tablespaces: [String: FilePath] = [:]
    /// The location of `pg_wal` if it is outside the data directory.
    package private(set) var walDirectory: FilePath?

    private let data: FilePath
    private let majorVersion: Int
    /// The external directories of the previous data.
    private let previous: [ExternalDirectory]

    /// Keeps the member's current layout, and otherwise applies the `basebackup` options. `locations` are those of the
    /// backup's tablespaces.
    ///
    /// - Throws: If the restore would overwrite or delete files that might not belong to this member.
    package init(of server: LocalServer, locations: [String: String]) throws(JobFailure) {
        (data, majorVersion) = (server.files.dataDirectory, server.version / 10000)
        do throws(FileError) { previous = try ExternalDirectory.all(of: data) } catch {
            throw JobFailure(error.description)
        }
        let configured = server.settings.replicaMethodSections["basebackup"].flatMap(CommandLineToolOption.read) ?? []
        let options = ToolOptions(configured, forbidden: []).arguments
        for (oid, location) in locations {
            tablespaces[oid] =
                previous.first { $0.kind == .tablespace && $0.link?.fileName == oid }?.path
                ?? FilePath(ReplicaCreation.mappedTablespaceLocation(of: location, baseBackupArguments: options))
        }
        walDirectory =
            options.last { $0.hasPrefix("--waldir=") }.map { FilePath(String($0.dropFirst("--waldir=".count))) }
            ?? previous.first { $0.kind == .wal }?.path
        let others = destinations.isEmpty ? [] : ClusterOnDisk.otherClustersOnHost(excluding: data)
        for directory in destinations where !isAvailable(directory, among: others) {
            throw JobFailure("directory \"\(directory.path)\" contains files that might not belong to this member")
        }
    }

    private var destinations: [ExternalDirectory] {
        tablespaces.values.map { ExternalDirectory(kind: .tablespace, path: $0) }
            + (walDirectory.map { [ExternalDirectory(kind: .wal, path: $0)] } ?? [])
    }

    /// pgBackRest deletes all unknown files in the WAL directory, and in a tablespace's directory for this version.
    private func isAvailable(_ directory: ExternalDirectory, among others: [ClusterOnDisk]) -> Bool {
        if others.contains(where: { $0.uses(directory, version: majorVersion) }) { return false }
        guard FileReading.exists(directory.path) else { return true }
        guard let names = try? FileReading.entryNames(in: directory.path) else { return false }
        let own = names.filter { directory.isClusterFile($0, version: majorVersion) }
        if directory.kind == .wal, own != names { return false }
        return own.isEmpty || previous.contains { FileReading.areSameFile($0.path, directory.path) }
    }

    /// Removes the files that the restore would leave behind. The data directory must be empty or incomplete.
    package func prepare() throws(JobFailure) {
        do throws(RemovalError) {
            let isResumable = FileReading.exists(data.appending("backup.manifest"))
            if !isResumable, DataDirectoryVersion.read(data) != majorVersion {
                _ = try DataDirectoryRemoval.removeBlocking(data, majorVersion)
            }
        } catch { throw JobFailure(error.description) }
        do throws(FileError) {
            let unused = previous.filter { old in !destinations.contains { FileReading.areSameFile($0.path, old.path) }
            }
            let others = unused.isEmpty ? [] : ClusterOnDisk.otherClustersOnHost(excluding: data)
            for directory in unused {
                _ = try directory.removeClusterFiles(ClusterOnDisk(data, version: majorVersion), others)
            }
            try FileTree.create(data.parent, mode: 0o755)
            try CloneMarker.begin(data, directories: destinations)
            try FileTree.create(data)
        } catch { throw JobFailure(error.description) }
        do throws(RemovalError) { try DataDirectoryRemoval.invalidateBlocking(data) } catch {
            throw JobFailure(error.description)
        }
    }

    /// Turns the restored backup into the data directory of a new replica.
    package func complete(with files: SourceFiles, replayingTo target: ReplayTarget) throws(JobFailure) {
        do throws(FileError) {
            try target.write(in: data)
            try files.install(in: data)
            try CloneMarker.remove(data)
        } catch { throw JobFailure(error.description) }
    }

    /// Whether the restore program has finished, but ``complete(with:replayingTo:)`` has not run.
    static func isUnfinished(_ data: FilePath) -> Bool {
        guard UnconfirmedCloneMarker.hasBackupLabel(in: data), !FileReading.exists(data.appending("postmaster.opts")),
            let text = try? FileReading.text(data.appending("postgresql.auto.conf"))
        else { return false }
        return text.splitAtLineFeeds().contains { $0.hasPrefix(unfinishedSetting) }
    }
}
