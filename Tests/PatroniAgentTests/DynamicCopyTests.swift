// The copy of the dynamic configuration in the data directory.

import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniLoop

@Suite(.inVirtualTime) struct DynamicCopyTests {
    @Test func `a failed write of the copy is retried`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        let path = rig.data("alpha") + "/patroni.dynamic.json"
        // A file cannot replace a directory.
        try FileTree.create(FilePath(path))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            try await rig.eventually("the write fails") {
                await alpha.agent.configuration.dynamicCopyWriteFailedAt != nil
            }
            try FileTree.remove(FilePath(path))
            try await rig.eventually("the copy is written") {
                (try? FileReading.text(FilePath(path)))?.contains("ttl") == true
            }
        }
    }
}
