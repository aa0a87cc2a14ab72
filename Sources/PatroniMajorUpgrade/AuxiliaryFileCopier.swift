// Copies everything in a data directory except the database itself, such as configuration files, certificates and
// links. All functions block.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// Copies files from the old data directory to the new one during a major upgrade. Because the configuration can refer
/// to any file, everything is copied except the files that are known to belong to the old server.
package struct AuxiliaryFileCopier: Sendable {
    let oldDirectory: FilePath
    let newDirectory: FilePath
    /// Directories that are re-created empty.
    var logDirectories: Set<FilePath> = []

    static let postgresOwnedDirectories: Set<String> = [
        "base", "global", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_multixact", "pg_notify", "pg_replslot",
        "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_tblspc", "pg_twophase", "pg_wal",
        "pg_xact",
    ]

    /// The state files of the old server.
    private static let excludedStateFiles: Set<String> = [
        "PG_VERSION", "postmaster.opts", "postmaster.pid", "current_logfiles", "backup_label", "backup_label.old",
        "backup_manifest", "backup_manifest.tmp", "tablespace_map", "tablespace_map.old", "standby.signal",
        "recovery.signal", "recovery.conf", "recovery.done", "promote", "logrotate", "pg_upgrade_output.d",
        "lost+found",
    ]

    /// The configuration files that initdb generates. They are deleted from the new data directory, so that initdb's
    /// defaults never replace the member's configuration.
    private static let initdbFiles = ["pg_hba.conf", "pg_ident.conf", "postgresql.conf"]

    /// The size above which files, such as core dumps, are hard-linked instead of copied.
    private static let hardLinkThresholdBytes = 16 << 20

    private func auxiliaryNames() throws(FileError) -> [String] {
        try FileReading.entryNames(in: oldDirectory).filter { name in
            !Self.postgresOwnedDirectories.contains(name) && !Self.excludedStateFiles.contains(name)
                && !name.hasPrefix(".s.PGSQL.") && AgentFile(rawValue: name)?.outlastsData != false
        }
    }

    /// Throws if ``copy()`` would be unable to read one of the files.
    func requireReadable() throws(FileError) {
        var pending = try auxiliaryNames().map { oldDirectory.appending($0) }
        while let path = pending.popLast() {
            if FileReading.rawLinkTarget(path) != nil || logDirectories.contains(path) { continue }
            switch try FileReading.kind(path) {
            case .directory: pending += try FileReading.entryNames(in: path).map { path.appending($0) }
            case .file: if access(path.string, R_OK) != 0, errno != ENOENT { throw FileError("read", path, .last) }
            case .link, .other, nil: continue
            }
        }
    }

    /// Copies the files. This is idempotent. Symbolic links are re-created and never followed.
    func copy() throws(FileError) {
        for name in Self.initdbFiles { try DurableFile.remove(newDirectory.appending(name)) }
        for name in try auxiliaryNames() {
            try FileTree.remove(newDirectory.appending(name))
            try copy(oldDirectory.appending(name), to: newDirectory.appending(name))
        }
        try DurableFile.syncDirectory(newDirectory)
    }

    private func copy(_ source: FilePath, to target: FilePath) throws(FileError) {
        if let destination = FileReading.rawLinkTarget(source) {
            if symlink(destination, target.string) != 0 { throw FileError("create symbolic link", target, .last) }
            return
        }
        guard let owner = try FileOwnership.of(source) else { return }
        // Remove group and world access from copies of files that another user owns. PostgreSQL accepts a
        // group-readable private key only if root owns it, and the copy belongs to this user.
        let mode = owner.userID == SystemInfo.userID ? owner.mode : owner.mode & 0o700
        switch try FileReading.kind(source) {
        case .directory:
            try FileTree.create(target)
            for name in logDirectories.contains(source) ? [] : try FileReading.entryNames(in: source) {
                try copy(source.appending(name), to: target.appending(name))
            }
            try FileOwnership.setMode(mode | 0o700, of: target)
            try DurableFile.syncDirectory(target)
        case .file:
            if Self.size(of: source) > Self.hardLinkThresholdBytes, link(source.string, target.string) == 0 { return }
            do throws(FileError) {
                try FileCopy.createSparseCopy(at: target, of: source, copyingFirstBytes: .max)
            } catch  where error.isNotFound && error.path == source {
                // Ignore a source file that has disappeared, such as a temporary file of the running server or the
                // agent.
                return
            }
            try FileOwnership.setMode(mode, of: target)
        case .link, .other, nil: return
        }
    }

    /// Returns the number of bytes that a copy of a file or directory needs. Symbolic links are not followed.
    package static func size(of path: FilePath) -> UInt64 {
        var status = stat()
        guard lstat(path.string, &status) == 0 else { return 0 }
        guard status.st_mode & S_IFMT == S_IFDIR else { return UInt64(status.st_size) }
        return ((try? FileReading.entryNames(in: path)) ?? []).reduce(0) { $0 + size(of: path.appending($1)) }
    }
}
