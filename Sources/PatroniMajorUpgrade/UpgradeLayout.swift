// The paths that a major upgrade uses, and checks that its final renames will succeed.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import SystemPackage

/// The directories of a major upgrade, or of a restore that replaces the data directory in the same way. Each is a sibling of the data directory, so all are on the same file system, and
/// a relative path such as `../certs` has the same target from each of them.
package struct UpgradeLayout: Sendable, Hashable {
    /// `data_dir` as configured.
    let configuredDataDirectory: FilePath
    /// `configuredDataDirectory` with symbolic links resolved. The upgrade replaces this directory and leaves any link
    /// to it unchanged.
    package let dataDirectory: FilePath
    /// The directory with a restore's data, or nil in an upgrade.
    private var restoredDirectory: FilePath?

    /// Creates the layout and resolves symbolic links in `dataDirectory`. The link target is allowed to be missing, as
    /// it is in the middle of the directory swap. This call blocks.
    init(dataDirectory: FilePath) {
        configuredDataDirectory = dataDirectory
        var path = configuredDataDirectory
        for _ in 0..<40 {
            guard let target = FileReading.linkTarget(path) else { break }
            path = path.removingLastComponent().pushing(target)
        }
        self.dataDirectory = FileReading.resolvingLinksInExistingPart(of: path)
    }

    /// Creates the layout of a restore. `staged` is the name of the sibling directory with the new data, or nil for the
    /// default. This call blocks.
    package init(restoring dataDirectory: FilePath, staged: String? = nil) {
        self.init(dataDirectory: dataDirectory)
        restoredDirectory = staged.map { self.dataDirectory.parent.appending($0) } ?? sibling(".restore-data")
    }

    private init(resolved path: FilePath) { (configuredDataDirectory, dataDirectory) = (path, path) }

    package func sibling(_ suffix: String) -> FilePath { dataDirectory.appendingSuffix(suffix) }

    package var workspace: UpgradeWorkspace {
        UpgradeWorkspace(path: sibling(restoredDirectory == nil ? ".upgrade" : ".restore"))
    }

    /// The subdirectory of each tablespace's location that holds the new cluster's files until the swap.
    var tablespaceStagingName: String { restoredDirectory?.fileName ?? "patroni-upgrade" }

    /// The directory in which the new cluster is built before it replaces the data directory. Earlier releases built it
    /// inside the workspace. The getter performs blocking file I/O.
    package var newClusterStagingDirectory: FilePath {
        if let restoredDirectory { return restoredDirectory }
        let legacy = workspace.path.appending("data")
        return FileReading.exists(legacy) ? legacy : sibling(".upgrade-data")
    }

    /// The directory for pg_upgrade's output and scripts.
    var reportDirectory: FilePath { sibling(".upgrade-report") }

    /// The layout for the schema-only copy that a rehearsal upgrades.
    var rehearsalLayout: UpgradeLayout { UpgradeLayout(resolved: sibling(".upgrade-rehearsal")) }

    /// Returns an unused path for the old data directory. This call blocks.
    func unusedPathForOldData(version: Int) -> FilePath { unusedSibling("-old-\(version)") }

    /// Returns the sibling with `suffix`, followed by a number if that path is in use. This call blocks.
    package func unusedSibling(_ suffix: String) -> FilePath {
        var (path, number) = (sibling(suffix), 1)
        while FileReading.exists(path) || FileReading.linkTarget(path) != nil {
            number += 1
            path = sibling("\(suffix)-\(number)")
        }
        return path
    }

    /// Maps a path inside the data directory to the same relative path in `directory`. Other paths are returned
    /// unchanged.
    func relocating(_ path: FilePath, to directory: FilePath) -> FilePath {
        for prefix in [configuredDataDirectory, dataDirectory] {
            var rest = path
            if rest.removePrefix(prefix) { return directory.pushing(rest) }
        }
        return path
    }

    /// Returns the tablespace or WAL directories that the data directory links to. This call blocks.
    package func externalDirectories(_ kind: ExternalDirectory.Kind) throws(FileError) -> [FilePath] {
        try ExternalDirectory.all(of: dataDirectory).filter { $0.kind == kind && $0.link != nil }
            .map { FileReading.resolvingLinksInExistingPart(of: $0.path) }
    }
}

// MARK: - Preconditions

extension UpgradeLayout {
    /// Returns the reasons why the data directory cannot be replaced by an upgraded cluster of major version `version`.
    /// In a restore, `version` is nil. Any test files are removed again. This call blocks.
    package func blockers(version: Int?) -> [Finding] {
        var found = (version == nil ? [] : Self.blockers(inShellPath: dataDirectory)) + mountBlockers()
        do throws(FileError) {
            found += try symlinkBlockers(version: version)
            if found.isEmpty { try probeRename() }
            if version != nil {
                try probeWrite(beside: BinDirectoryOverride.filePath(forDataDirectory: configuredDataDirectory))
            }
        } catch {
            let hint =
                error.cause == .system(.init(EXDEV))
                ? "Its file system cannot rename it. Copy the data into a new directory."
                : "Make its parent directory writable."
            let replacement = version == nil ? "restored" : "upgraded"
            found.append(
                Finding(
                    .blocking,
                    "cannot replace data directory \"\(dataDirectory)\" with the \(replacement) one: \(error)",
                    hint: hint))
        }
        return found
    }

    /// Rejects unsafe characters, because pg_upgrade and pg_ctl put paths into shell commands without escaping them.
    static func blockers(inShellPath path: FilePath) -> [Finding] {
        guard path.string.utf8.contains(where: { $0 < 0x20 || "'\"$`\\".utf8.contains($0) }) else { return [] }
        let reason = "the path contains a quote, $, a backslash or a control character"
        return [Finding(.blocking, "pg_upgrade cannot use \"\(path)\": \(reason)")]
    }

    /// Rejects mount points. A mount point cannot be renamed, and one inside the data directory would move with the old
    /// cluster.
    private func mountBlockers() -> [Finding] {
        MountTable.read().mounts.map(\.mountPoint).filter { $0.starts(with: dataDirectory) }.map { point in
            point == dataDirectory
                ? Finding(
                    .blocking, "data directory \"\(dataDirectory)\" is a mount point and cannot be renamed",
                    hint: "Move the data into a subdirectory of that file system.")
                : Finding(
                    .blocking, "\"\(point)\" is a mount point inside the data directory",
                    hint: "Mount the file system elsewhere and use a symbolic link.")
        }
    }

    private func symlinkBlockers(version: Int?) throws(FileError) -> [Finding] {
        var found = AuxiliaryFileCopier.postgresOwnedDirectories.subtracting(["pg_wal", "pg_stat_tmp"]).sorted()
            .map { dataDirectory.appending($0) }.filter { FileReading.linkTarget($0) != nil }
            .map {
                Finding(
                    .blocking,
                    "\"\($0)\" is a symbolic link, but only pg_wal and tablespaces are allowed to be outside the data directory"
                )
            }
        let tablespaces = try externalDirectories(.tablespace)
        for directory in try tablespaces + externalDirectories(.wal) {
            if directory.starts(with: dataDirectory) {
                found.append(
                    Finding(
                        .blocking, "tablespace or WAL directory \"\(directory)\" is inside the data directory",
                        hint: "Move it out of the data directory."))
            } else if !SystemInfo.isWritable(directory) {
                found.append(Finding(.blocking, "directory \"\(directory)\" is not writable"))
            }
        }
        guard let version else { return found }
        for directory in tablespaces {
            for name in try FileReading.entryNames(in: directory) where name.hasPrefix("PG_\(version)_") {
                found.append(
                    Finding(
                        .blocking, "directory \"\(directory.appending(name))\" already exists",
                        hint: "Remove it if no other cluster uses it."))
            }
        }
        return found
    }

    /// Tests whether the data directory could be renamed, without renaming it. The test attempts a rename onto a
    /// non-empty directory, which always fails. The kernel checks permissions, mount points and attributes first, so
    /// the error shows whether a real rename would succeed.
    private func probeRename() throws(FileError) {
        let target = sibling(".upgrade-probe")
        try FileTree.create(target.appending("occupied"))
        let failure = rename(dataDirectory.string, target.string) == 0 ? nil : FileError("rename", dataDirectory, .last)
        guard let failure else { return try DurableFile.move(target, to: dataDirectory) }
        try DurableFile.remove(target.appending("link"))
        let isLinked = link(dataDirectory.appending("PG_VERSION").string, target.appending("link").string) == 0
        let linkFailure = isLinked ? nil : FileError("create a hard link in", target, .last)
        try FileTree.remove(target)
        if ![ENOTEMPTY, EEXIST].contains(where: { failure.cause == .system(.init($0)) }) { throw failure }
        if let linkFailure { throw linkFailure }
    }

    private func probeWrite(beside file: FilePath) throws(FileError) {
        let probe = file.appendingSuffix(".probe")
        try AtomicFile.write(probe, "")
        try DurableFile.remove(probe)
    }
}
