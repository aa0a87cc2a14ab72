// Writes PostgreSQL's configuration files atomically, with the correct owner and mode. Unchanged files are not
// rewritten. All functions block and must be called through `offPool`.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A file that the agent writes for the server.
enum ConfigurationFile: String, Sendable, Hashable, CaseIterable {
    case configuration, hostBasedAuthentication, identityMap, hosts, autoConf = "automaticConfiguration", signalFile =
        "signal", passfile
}

package struct ServerFileWriter: Sendable {
    var files: ServerFiles

    /// Writes `text` unless the file already has that content and mode. Returns whether the file was written.
    func writeIfChanged(_ path: FilePath, _ text: String, mode: UInt32? = nil) throws(FileError) -> Bool {
        try writeIfChanged(path, Array(text.utf8), mode: mode)
    }

    private func writeIfChanged(_ path: FilePath, _ bytes: [UInt8], mode: UInt32? = nil) throws(FileError) -> Bool {
        // Symbolic links are followed, because Debian links configuration files to other locations.
        let path = FileReading.realPath(path) ?? path
        let desired = mode ?? self.desiredMode(for: path)
        if let current = try? FileReading.bytes(path, limit: Self.maximumFileSize), current == bytes {
            if Self.permissions(path) == desired { return false }
        }
        try AtomicFile.write(path, bytes, mode: desired)
        inheritOwner(path)
        return true
    }

    func createEmptyFileIfMissing(_ path: FilePath) throws(FileError) -> Bool {
        if FileReading.exists(path) { return false }
        try AtomicFile.write(path, "", mode: desiredMode(for: path))
        inheritOwner(path)
        return true
    }

    func remove(_ path: FilePath) throws(FileError) -> Bool {
        guard FileReading.exists(path) || FileReading.linkTarget(path) != nil else { return false }
        try DurableFile.remove(path)
        return true
    }

    func copy(_ path: FilePath, to target: FilePath) throws(FileError) {
        let bytes = try FileReading.bytes(path, limit: Self.maximumFileSize)
        let target = FileReading.realPath(target) ?? target
        if let current = try? FileReading.bytes(target, limit: Self.maximumFileSize), current == bytes { return }
        try AtomicFile.write(target, bytes, mode: desiredMode(for: target))
        inheritOwner(target)
    }

    /// Creates `config_dir` if it does not exist, with the same owner as the data directory.
    func createConfigurationDirectory() throws(FileError) {
        if FileReading.exists(files.configurationDirectory) { return }
        try FileTree.create(files.configurationDirectory)
        setOwner(of: files.configurationDirectory, toOwnerOf: files.dataDirectory)
    }

    /// Creates a missing postgresql.base.conf from initdb's postgresql.conf. The base file holds the operator's own
    /// settings and is included by the agent's generated postgresql.conf.
    func ensureBaseConfiguration() throws(FileError) {
        if FileReading.exists(files.baseConfigurationFile) { return }
        let include = "include '\(files.baseConfigurationFile.fileName)'"
        let all =
            [files.mainConfigurationFile] + files.restoreSources(of: files.baseConfigurationFile)
            + files.restoreSources(of: files.mainConfigurationFile)
        for path in all where FileReading.exists(path) {
            // A file that includes the base configuration cannot serve as the base configuration.
            if try FileReading.text(path, limit: Self.maximumFileSize).contains(include) { continue }
            if path != files.mainConfigurationFile { return try copy(path, to: files.baseConfigurationFile) }
            return try DurableFile.move(path, to: files.baseConfigurationFile)
        }
        throw FileError(
            "find the original PostgreSQL configuration file", files.mainConfigurationFile, .notFound)
    }

    /// If the agent runs as root, gives the file the owner of its directory, because the server runs as a different
    /// user.
    private func inheritOwner(_ path: FilePath) { setOwner(of: path, toOwnerOf: path.parent) }

    private func setOwner(of path: FilePath, toOwnerOf other: FilePath) {
        guard SystemInfo.isSuperuser, let owner = try? FileOwnership.of(other) else { return }
        _ = chown(path.string, owner.userID, owner.groupID)
    }

    /// Returns the mode for a file. In the data directory it is 0600 or 0640, matching the directory. Elsewhere the
    /// umask applies (CFG-264).
    func desiredMode(for path: FilePath) -> UInt32 {
        let inside = [files.dataDirectory, FileReading.realPath(files.dataDirectory) ?? files.dataDirectory].contains {
            path.starts(with: $0)
        }
        guard inside else { return 0o666 & ~Self.umask }
        return ((Self.permissions(files.dataDirectory) ?? 0) & 0o050) == 0o050 ? 0o640 : 0o600
    }

    static func permissions(_ path: FilePath) -> UInt32? { (try? FileOwnership.of(path))?.mode }

    /// The process umask, read from /proc. Calling umask(2) would briefly change it for all threads.
    private static let umask: UInt32 = {
        let status = (try? FileReading.text("/proc/self/status")) ?? ""
        let line = status.split(separator: "\n").first { $0.hasPrefix("Umask:") }
        return line.flatMap { UInt32($0.dropFirst(6).trimmed, radix: 8) } ?? 0o022
    }()

    /// The maximum size in bytes of a configuration file that is read.
    package static let maximumFileSize = 16 << 20

    /// Removes recovery settings from postgresql.auto.conf, because they would override the recovery settings that the
    /// agent writes (CFG-261). Returns whether the file changed.
    func removeRecoverySettingsFromAutoConf() throws(FileError) -> Bool {
        let path = files.autoConfFile
        // The other lines are kept as bytes, because their values are in the encoding of a database.
        guard let bytes = try? FileReading.bytes(path, limit: Self.maximumFileSize) else { return false }
        let lines = bytes.split(separator: 0x0A, omittingEmptySubsequences: false)
        let kept = lines.filter { line in
            ConfigurationLine(Substring(decoding: line, as: UTF8.self)).map {
                !ParameterRules.isRecoverySetting($0.name)
            } ?? true
        }
        if kept.count == lines.count { return false }
        return try writeIfChanged(path, Array(kept.joined(separator: [0x0A])))
    }
}
