// Reads the virtual IP settings from the configuration files that only root can change.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The configuration of the patroni-vip service. Files that another user can write are ignored, because that user could
/// otherwise take over any address of the network.
struct VirtualIPConfiguration: Sendable {
    var settings: VirtualIPSettings
    /// The whole local configuration, as far as the trusted files contain it.
    var tree: JSONObject
    /// The member whose claims the service accepts, as in `shop/pg1`. Nil if the files do not name the member.
    var member: String?

    /// Set if the settings come from the copy that ``save(to:)`` has written.
    private(set) var warning: String?

    static let savedSettingsFile = FilePath("/var/lib/patroni-vip/settings.json")

    /// Reads a configuration file, or a directory of them. If the setting is missing and a file had to be ignored,
    /// the settings in `saved` are used, so that a change of the file's owner does not take the address away.
    init(path: FilePath, orSaved saved: FilePath? = nil) throws(NodeError) {
        let isDirectory = (try? FileReading.kind(path)) == .directory
        let files = isDirectory ? try NodeError.catching { try ConfigurationFiles.yamlFiles(in: path) } : [path]
        var tree = JSONObject()
        var ignored: [String] = []
        for file in files {
            guard let bytes = try Self.contentsIfOnlyRootCanWrite(file) else {
                ignored.append("\"\(file)\"")
                continue
            }
            tree.apply(patch: try NodeError.catching { try YAML.parse(bytes, source: file.string) }.object ?? [:])
        }
        if try VirtualIPSettings.read(tree) == nil, !ignored.isEmpty, let saved, FileReading.exists(saved),
            let copy = try Self.contentsIfOnlyRootCanWrite(saved).flatMap({ try? JSON.parse($0).object })
        {
            tree.apply(patch: copy)
            warning = """
                using the virtual IP settings from the last start, because a user other than root can write to \
                \(ignored.joinedAsList("and")). HINT: Make root the owner and only writer, and restart patroni-vip.
                """
        }
        guard let settings = try VirtualIPSettings.read(tree) else {
            let hint =
                ignored.isEmpty
                ? "See virtual-ip.md."
                : "A file is read only if root owns it and no other user can write to it. Ignored: \(ignored.joined(separator: ", "))."
            throw NodeError("setting \"virtual_ip.address\" is not set in \"\(path)\"\nHINT: \(hint)")
        }
        (self.settings, self.tree) = (settings, tree)
        if let scope = tree["scope"]?.string, let name = tree["name"]?.string { member = "\(scope)/\(name)" }
    }

    func save(to file: FilePath) throws(FileError) {
        let copy = JSONObject(
            tree.pairs.filter { ["virtual_ip", "scope", "name"].contains($0.key) }.map { ($0.key, $0.value) })
        try AtomicFile.write(file, copy.text() + "\n", mode: 0o600)
    }

    private static func contentsIfOnlyRootCanWrite(_ file: FilePath) throws(NodeError) -> [UInt8]? {
        let descriptor = open(file.string, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        // The service cannot override permissions, so it cannot open the private files of other users.
        if descriptor < 0, errno == EACCES { return nil }
        guard descriptor >= 0 else { throw NodeError("\(FileError("open", file, .last))") }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_uid == 0, status.st_mode & 0o022 == 0 else { return nil }
        return try NodeError.catching { try FileReading.bytes(of: descriptor, named: file, limit: 16 << 20) }
    }
}

extension VirtualIPSettings {
    static func read(_ tree: JSONObject) throws(NodeError) -> VirtualIPSettings? {
        try NodeError.catching { try VirtualIPSettings(local: tree) }
    }

    /// The settings of a node that `init` or `join` has set up, or is setting up. Nil if the node has no virtual IP or
    /// its configuration is invalid.
    static func of(_ node: NodeRecord, _ layout: NodeLayout) -> VirtualIPSettings? {
        node.localSettings(layout).flatMap { try? read($0) }
    }
}
