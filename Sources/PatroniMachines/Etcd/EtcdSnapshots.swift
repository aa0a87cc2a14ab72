// Copies of etcd's contents from before each change of its members and each upgrade.

import PatroniCore
import PatroniPlatform

struct EtcdSnapshots: Sendable {
    static let kept = 5

    let host: Host

    func take(from url: String, before change: String) async throws(MachineFailure) {
        let layout = host.layout
        try await keep(change) { file throws(MachineFailure) in
            try await host.tools.run([
                "etcdctl", "--endpoints", url, "--cacert", layout.authority, "--cert", layout.memberIdentity, "--key",
                layout.memberIdentity, "snapshot", "save", file,
            ])
        }
    }

    /// For a member that is stopped. Such a copy has no checksum: restoring it takes `--skip-hash-check`.
    func copyOwn(before change: String) async throws(MachineFailure) {
        try await keep(change) { file throws(MachineFailure) in
            try await host.tools.run(["cp", host.layout.etcdData + "/member/snap/db", file])
            try await host.tools.run(["sync", file])
        }
    }

    private func keep(_ change: String, _ write: (String) async throws(MachineFailure) -> Void)
        async throws(MachineFailure)
    {
        let folder = host.layout.snapshots
        try OwnedFile.folder(folder, for: .owner)
        let time = host.time.wallTime.iso8601().prefix(19).filter { $0 != ":" }
        try await host.withScratch { scratch throws(MachineFailure) in
            try await write(scratch + "/snapshot")
            try MachineFailure.catching {
                try DurableFile.move(scratch + "/snapshot", to: "\(folder)/\(time)Z-before-\(change).db")
            }
        }
        let names = try MachineFailure.catching { try FileReading.names(in: folder) }
        for name in names.filter({ $0.contains("Z-before-") }).sorted().dropLast(Self.kept) {
            try OwnedFile.remove("\(folder)/\(name)")
        }
    }
}
