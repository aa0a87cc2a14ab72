// Saves etcd snapshots before each membership change and each upgrade.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct EtcdSnapshots: Sendable {
    static let retentionCount = 5

    let host: Host

    func take(from url: String, before change: String) async throws(NodeError) {
        _ = try await take(from: url, label: "before-\(change)")
    }

    /// Takes a snapshot and returns its path. Old automatic snapshots (label `before-*`) are deleted beyond
    /// `retentionCount`. Other snapshots are kept.
    func take(from url: String, label: String) async throws(NodeError) -> FilePath {
        let layout = host.layout
        try EtcdSettings.validateMemberURL(url)
        return try await saveAndRotate(label: label) { file throws(NodeError) in
            try await host.tools.run([
                "etcdctl", "--endpoints", url, "--cacert", layout.caCertificate.string, "--cert",
                layout.memberCertificateAndKeyFile.string, "--key", layout.memberCertificateAndKeyFile.string,
                "snapshot", "save", file.string,
            ])
        }
    }

    /// Copies the database file of the stopped local member. The copy has no checksum, so restoring it requires
    /// `--skip-hash-check`.
    func copyLocalDatabase(before change: String) async throws(NodeError) {
        _ = try await saveAndRotate(label: "before-\(change)") { file throws(NodeError) in
            try await host.tools.run([
                "cp", host.layout.etcdDataDirectory.appending("member/snap/db").string, file.string,
            ])
            try await host.tools.run(["sync", file.string])
        }
    }

    private func saveAndRotate(label: String, _ write: (FilePath) async throws(NodeError) -> Void)
        async throws(NodeError) -> FilePath
    {
        let directory = host.layout.snapshotDirectory
        try OwnedFile.createDirectory(directory, for: .owner)
        let time = host.time.wallTime.iso8601().prefix(19).filter { $0 != ":" }
        let new = "\(time)Z-\(label).db"
        try await host.withScratchDirectory { scratch throws(NodeError) in
            try await write(scratch.appending("snapshot"))
            try NodeError.catching {
                try DurableFile.move(scratch.appending("snapshot"), to: directory.appending(new))
            }
        }
        let names = try NodeError.catching { try FileReading.entryNames(in: directory) }
        // Delete the oldest automatic snapshots. Never delete the new snapshot, which can look oldest if the clock was
        // set back.
        for name in names.filter({ $0.contains("Z-before-") }).sorted().dropLast(Self.retentionCount) where name != new
        {
            try OwnedFile.remove(directory.appending(name))
        }
        return directory.appending(new)
    }
}
