// The WAL reserve on a real volume that fills up.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite struct WALReserveTests {
    @Test(.enabled(if: geteuid() == 0)) func `only the first half of the reserve is released`() async throws {
        let member = try TestMember("full") { $0.walReserveSize = 8 << 20 }
        try await withMembers(member) {
            let wal = member.server.files.walDirectory
            try await shell("mkdir -p \(wal) && mount -t tmpfs -o size=40M none \(wal)")
            let reserve = WALReserve(member.server.settings)
            #expect(throws: Never.self) { try reserve.maintain() }
            #expect(!reserve.isReleaseDue)
            #expect(throws: Never.self) {
                try AtomicFile.write(wal.appending("filler"), [UInt8](repeating: 1, count: 30 << 20))
            }
            #expect(reserve.isReleaseDue)
            await reserve.releaseHalfIfVolumeIsFull(log: testLogger, by: soon())
            #expect(!reserve.isReleaseDue)
            await reserve.releaseHalfIfVolumeIsFull(log: testLogger, by: soon())
            #expect((try? FileReading.bytes(reserve.path, limit: 1 << 24))?.count == 4 << 20)
            try await shell("umount \(wal)")
        }
    }

    private func shell(_ line: String) async throws {
        let status = try await ProgramRun.runInForeground(
            "/bin/sh", ["-c", line], environment: ["PATH": "/usr/bin:/bin"])
        try #require(status == 0)
    }
}
