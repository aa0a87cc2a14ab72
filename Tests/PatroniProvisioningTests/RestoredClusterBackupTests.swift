// `init --restore-from` without `--backup-repo`.

import ArgumentParser
import PatroniConfiguration
import PatroniSupport
import Testing

@testable import PatroniProvisioning

@Suite("Backups of a restored cluster") struct RestoredClusterBackupTests {
    @Test func `the plan keeps the secrets of the source, and states that there are no backups`() async throws {
        let node = try await TestMachine(1)
        let credentials = BackupCredentials(local: [
            "backup": ["s3_key": "key", "s3_secret": "secret", "passphrase": "words"]
        ])
        var plan = SetupPlan()
        plan.restoreSource = RestoreSource(
            repository: try BackupRepository("s3://bucket/shop?region=eu"), credentials: credentials)
        let lines = try await NodeBackupSetup(host: node.host).plan(BackupOptions.parse([]), scope: "shop", &plan)
        #expect(BackupCredentials(local: plan.settings) == credentials)
        #expect(lines.contains { $0.contains("NOT back up") })
    }
}
