// A small disk that can be made to hang: a file system in a file, frozen by the kernel. Only root can make one.

import Glibc
import PatroniPlatform
import SystemPackage
import TestSupport

/// While the disk hangs every write to it waits; what was read before can be read.
struct HangingDisk: Sendable {
    private let root: String
    var folder: String { "\(root)/disk" }

    static let isPossible = getuid() == 0 && SystemInfo.findExecutable("fsfreeze") != nil

    static func make(owner: String) async throws -> HangingDisk {
        let disk = HangingDisk(root: try await Shell.check("mktemp -d /tmp/patroni-disk.XXXXXX"))
        try await Shell.check(
            """
            cd \(disk.root) && chmod 755 . && truncate -s 300M image && mkfs.ext4 -q image && mkdir disk
            mount -o loop image disk && chown \(owner): disk
            """)
        // The disk must not stay frozen when the test's process ends, for whatever reason.
        let guardian = """
            trap '' INT HUP TERM
            while [ -e /proc/\(getpid()) ] && [ ! -e \(disk.root)/over ]; do sleep 0.3; done
            fsfreeze -u \(disk.folder)
            for _ in {1..100}; do umount \(disk.folder) && rm -rf \(disk.root) && break; sleep 0.3; done
            """
        _ = try DetachedProcess.start(
            "/bin/bash", ["-c", guardian], environment: ["PATH": "/usr/sbin:/usr/bin:/sbin:/bin"])
        return disk
    }

    func hang() async throws { try await Shell.check("fsfreeze -f \(folder)") }
    /// Also allowed when the disk doesn't hang.
    func workAgain() async { _ = try? await Shell.run("fsfreeze -u \(folder)") }

    /// Call this when no program uses the disk any more.
    func remove() async throws {
        try await Shell.check("touch \(root)/over")
        try await eventually("\(root) is removed") { access(root, F_OK) != 0 ? true : nil }
    }
}
