// Saves etcd snapshots before each membership change and each upgrade.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct EtcdSnapshots: Sendable {
    static let kept = 5

    let host: Host

    func take(from url: String, before change: String) async throws(MachineFailure) {
        _ = try await take(from: url, label: "before-\(change)")
    }

    /// Takes a snapshot and returns its path. Only snapshots whose label starts with `before-` are rotated.
    func take(from url: String, label: String) async throws(MachineFailure) -> FilePath {
        let layout = host.layout
        try EtcdSettings.check(url: url)
        return try await keep(label) { file throws(MachineFailure) in
            try await host.tools.run([
                "etcdctl", "--endpoints", url, "--cacert", layout.authority.string, "--cert",
                layout.memberIdentity.string, "--key", layout.memberIdentity.string, "snapshot", "save", file.string,
            ])
        }
    }

    /// Copies the database file of the stopped local member. The copy has no checksum, so restoring it requires
    /// `--skip-hash-check`.
    func copyOwn(before change: String) async throws(MachineFailure) {
        _ = try await keep("before-\(change)") { file throws(MachineFailure) in
            try await host.tools.run(["cp", host.layout.etcdData.appending("member/snap/db").string, file.string])
            try await host.tools.run(["sync", file.string])
        }
    }

    private func keep(_ label: String, _ write: (FilePath) async throws(MachineFailure) -> Void)
        async throws(MachineFailure) -> FilePath
    {
        let folder = host.layout.snapshots
        try OwnedFile.folder(folder, for: .owner)
        let time = host.time.wallTime.iso8601().prefix(19).filter { $0 != ":" }
        let new = "\(time)Z-\(label).db"
        try await host.withScratch { scratch throws(MachineFailure) in
            try await write(scratch.appending("snapshot"))
            try MachineFailure.catching {
                try DurableFile.move(scratch.appending("snapshot"), to: folder.appending(new))
            }
        }
        let names = try MachineFailure.catching { try FileReading.names(in: folder) }
        // The new snapshot is never removed, even if it sorts first because the clock is behind.
        for name in names.filter({ $0.contains("Z-before-") }).sorted().dropLast(Self.kept) where name != new {
            try OwnedFile.remove(folder.appending(name))
        }
        return folder.appending(new)
    }
}
