// Checks whether an installed etcd version can start on the existing etcd data.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct EtcdUpgradePath: Sendable, Equatable {
    /// The etcd version that runs on this node.
    var localVersion: String
    /// The lowest etcd version that runs on any member.
    var oldestMemberVersion: String
    /// See ``EtcdRaftLog``. It is observed before each upgrade, and not saved.
    var mightReplayV2Requests = false

    /// Returns the major, minor and patch numbers, or an empty array if `version` cannot be parsed.
    private static func versionComponents(of version: String) -> [Int] {
        let numbers = version.split(separator: ".").prefix(3).compactMap { Int($0.prefix(while: \.isNumber)) }
        return numbers.count == 3 ? numbers : []
    }

    static func isOlder(_ one: String, than other: String) -> Bool {
        versionComponents(of: one).lexicographicallyPrecedes(versionComponents(of: other))
    }

    func isDowngrade(to new: String) -> Bool {
        Self.versionComponents(of: new).prefix(2).lexicographicallyPrecedes(
            Self.versionComponents(of: localVersion).prefix(2))
    }

    /// Returns an error message with advice if etcd version `new` must not be started, or nil if the upgrade is
    /// allowed.
    func blocker(toStarting new: String) -> String? {
        let (target, lowest) = (Self.versionComponents(of: new), Self.versionComponents(of: oldestMemberVersion))
        if !target.isEmpty, target.prefix(2) == Self.versionComponents(of: localVersion).prefix(2) { return nil }
        guard !target.isEmpty, !lowest.isEmpty, !isDowngrade(to: new), target[0] == lowest[0],
            target[1] - 1 <= lowest[1]
        else {
            return "etcd can be upgraded only to the next minor version. Install the same or the next minor version."
        }
        if mightReplayV2Requests {
            return """
                etcd 3.7 cannot read the Raft log of etcd 3.5, which remains until etcd 3.6 has taken a snapshot. \
                That happens after 10,000 writes, or sooner if ETCD_SNAPSHOT_COUNT is set. Run etcd 3.6 until then.
                """
        }
        // etcd 3.6 reads the membership from the v3 backend, in which earlier versions can leave a promoted member
        // marked as a learner (etcd issue 19557) or keep a removed one. Version 3.5.26 repairs both.
        guard target.starts(with: [3, 6]), Self.isOlder(oldestMemberVersion, than: "3.5.26") else { return nil }
        return """
            Before an upgrade to etcd 3.6, all etcd members must run 3.5.26 or later, but one runs \
            \(oldestMemberVersion). Install 3.5.26 or a later 3.5 release on all nodes.
            """
    }

    /// Returns whether starting `version` on this node's data could fail because of ``EtcdRaftLog``.
    static func mightReplayV2Requests(starting version: String?, _ layout: NodeLayout, _ tools: ToolRunner) async
        -> Bool
    {
        guard let version, versionComponents(of: version).starts(with: [3, 7]) else { return false }
        return await EtcdRaftLog(EtcdSettings(layout: layout)).mightContainV2Requests(tools)
    }

    static func installedVersion(_ tools: ToolRunner) async -> String? {
        let text = try? await tools.run(["/usr/bin/etcd", "--version"])
        return text?.split(separator: "\n").first?.split(separator: " ").last.map(String.init)
    }
}

// The maintenance service saves the running etcd versions in a file, and `patroni etcd check-start` reads that file.
// This prevents a reboot from starting an unsupported etcd upgrade.
extension EtcdUpgradePath {
    static func versionsFile(_ layout: NodeLayout) -> FilePath {
        layout.etcdConfigurationDirectory.appending("versions.json")
    }

    static func readSaved(in layout: NodeLayout) -> EtcdUpgradePath? {
        let json = try? JSON.parse(try FileReading.bytes(versionsFile(layout)))
        guard let own = json?["own"]?.string, let oldest = json?["oldest"]?.string else { return nil }
        return EtcdUpgradePath(localVersion: own, oldestMemberVersion: oldest)
    }

    /// Saves the etcd versions in a file. If not all members reported their version, the previously saved oldest
    /// version is kept, because an unresponsive member might still run it.
    func save(in layout: NodeLayout, allMembersReported: Bool) throws(NodeError) {
        var new = EtcdUpgradePath(localVersion: localVersion, oldestMemberVersion: oldestMemberVersion)
        let previous = Self.readSaved(in: layout)
        if let previous, !allMembersReported, Self.isOlder(previous.oldestMemberVersion, than: oldestMemberVersion) {
            new.oldestMemberVersion = previous.oldestMemberVersion
        }
        guard new != previous else { return }
        let json: JSON = ["own": .string(new.localVersion), "oldest": .string(new.oldestMemberVersion)]
        try OwnedFile.write(Self.versionsFile(layout), json.text() + "\n", for: .all)
    }
}
