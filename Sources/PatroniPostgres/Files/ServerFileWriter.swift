// Writing the server's files: only when they differ, whole or not at all, readable for the right users.
// Blocking: only ever called through offPool.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A file that this program writes for the server.
enum ConfigurationFile: String, Sendable, Hashable, CaseIterable {
    case configuration, hostBasedAuthentication, identityMap, automaticConfiguration, signal, passfile
}

package struct ServerFileWriter: Sendable {
    var files: ServerFiles

    /// Writes `text` unless it stands there already. True when the file was written.
    func write(_ path: FilePath, _ text: String, mode: UInt32? = nil) throws(FileError) -> Bool {
        // Through a link, as an editor would: Debian links configuration files to elsewhere.
        let path = FileReading.realPath(path) ?? path
        let wanted = mode ?? self.mode(of: path)
        if let current = try? FileReading.bytes(path, limit: Self.limit), current.elementsEqual(text.utf8) {
            if Self.permissions(path) == wanted { return false }
        }
        try AtomicFile.write(path, text, mode: wanted)
        giveToOwner(path)
        return true
    }

    func create(_ path: FilePath) throws(FileError) -> Bool {
        if FileReading.exists(path) { return false }
        try AtomicFile.write(path, "", mode: mode(of: path))
        giveToOwner(path)
        return true
    }

    func remove(_ path: FilePath) throws(FileError) -> Bool {
        guard FileReading.exists(path) || FileReading.link(path) != nil else { return false }
        try DurableFile.remove(path)
        return true
    }

    func copy(_ path: FilePath, to target: FilePath) throws(FileError) {
        let bytes = try FileReading.bytes(path, limit: Self.limit)
        let target = FileReading.realPath(target) ?? target
        if let current = try? FileReading.bytes(target, limit: Self.limit), current == bytes { return }
        try AtomicFile.write(target, bytes, mode: mode(of: target))
        giveToOwner(target)
    }

    /// `config_dir` may name a folder that is not there yet; it is the server's, as its data are.
    func createConfigurationDirectory() throws(FileError) {
        if FileReading.exists(files.configurationDirectory) { return }
        try FileTree.create(files.configurationDirectory)
        give(files.configurationDirectory, toOwnerOf: files.data)
    }

    /// The operator's own settings, which the agent's file includes: what initdb wrote, until it has been set aside once.
    func provideBase() throws(FileError) {
        if FileReading.exists(files.baseConfiguration) { return }
        let include = "include '\(files.baseConfiguration.fileName)'"
        let all =
            [files.configuration] + files.sources(of: files.baseConfiguration) + files.sources(of: files.configuration)
        for path in all where FileReading.exists(path) {
            // A file that includes the missing one can't stand in for it.
            if try FileReading.text(path, limit: Self.limit).contains(include) { continue }
            if path != files.configuration { return try copy(path, to: files.baseConfiguration) }
            return try DurableFile.move(path, to: files.baseConfiguration)
        }
        throw FileError("find the server's own settings, as initdb writes them, at", files.configuration, .notFound)
    }

    /// Under root, where the server has another user, a file gets the owner of its directory.
    private func giveToOwner(_ path: FilePath) { give(path, toOwnerOf: path.parent) }

    private func give(_ path: FilePath, toOwnerOf other: FilePath) {
        guard Machine.isSuperuser, let owner = try? FileOwnership.of(other) else { return }
        _ = chown(path.string, owner.user, owner.group)
    }

    /// Inside the data directory as the directory itself allows (0600 or 0640), elsewhere by the umask (CFG-264).
    func mode(of path: FilePath) -> UInt32 {
        let inside = [files.data, FileReading.realPath(files.data) ?? files.data].contains { path.starts(with: $0) }
        guard inside else { return 0o666 & ~Self.umask }
        return ((Self.permissions(files.data) ?? 0) & 0o050) == 0o050 ? 0o640 : 0o600
    }

    static func permissions(_ path: FilePath) -> UInt32? { (try? FileOwnership.of(path))?.mode }

    /// Read from /proc: asking with umask(2) would change it for a moment, for all threads.
    private static let umask: UInt32 = {
        let status = (try? FileReading.text("/proc/self/status")) ?? ""
        let line = status.split(separator: "\n").first { $0.hasPrefix("Umask:") }
        return line.flatMap { UInt32($0.dropFirst(6).trimmed, radix: 8) } ?? 0o022
    }()

    /// Larger than any configuration file ought to be.
    package static let limit = 16 << 20

    /// Takes recovery settings out of postgresql.auto.conf, where they would override the agent's (CFG-261).
    func stripAutomaticConfiguration() throws(FileError) -> Bool {
        let path = files.automaticConfiguration
        guard let text = try? FileReading.text(path, limit: Self.limit) else { return false }
        let lines = text.splitAtLineFeeds(omittingEmptyLines: false)
        let kept = lines.filter { line in
            ConfigurationLine(line).map { !ParameterRules.isRecovery($0.name) } ?? true
        }
        if kept.count == lines.count { return false }
        return try write(path, kept.joined(separator: "\n"))
    }
}
