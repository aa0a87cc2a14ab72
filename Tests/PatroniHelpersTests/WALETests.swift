// patroni_wale_restore: what it reads and decides. A replica made by it: IntegrationTests/HelperPrograms.
// Facts: TOOL-015, TOOL-016, TOOL-017, TOOL-018, TOOL-019, TOOL-020, TOOL-021, TOOL-022, TOOL-023, TOOL-024,
// TOOL-025, TOOL-081.

import PatroniClusterModel
import Testing

@testable import PatroniHelpers

@Suite("patroni_wale_restore") struct WALETests {
    private static let names =
        "name\tlast_modified\texpanded_size_bytes\twal_segment_backup_start\twal_segment_offset_backup_start"
    private static let row = "base_1\t2026-01-01\t1000\t00000002000000010000000A\t40"

    @Test func `a list of one backup`() throws {
        let backup = try WALEBackup(list: "\(Self.names)\n\(Self.row)\n")
        #expect(backup.expandedSizeInBytes == 1000)
        #expect(backup.startLSN == LSN("1/A000028"))
    }

    @Test func `none, several, and what can't be read`() {
        #expect(throws: WALEBackup.BackupListError.noBackup) { try WALEBackup(list: Self.names) }
        #expect(throws: WALEBackup.BackupListError.noBackup) { try WALEBackup(list: "") }
        #expect(throws: WALEBackup.BackupListError.multipleBackups(2)) {
            try WALEBackup(list: "\(Self.names)\n\(Self.row)\n\(Self.row)")
        }
        #expect(throws: WALEBackup.BackupListError.unreadable) { try WALEBackup(list: "name\nbase_1") }
        #expect(throws: WALEBackup.BackupListError.unreadable) {
            try WALEBackup(list: "\(Self.names)\nbase_1\t\t-5\t00000002000000010000000A\t40")
        }
    }

    @Test func `both thresholds count`() throws {
        let backup = try WALEBackup(list: "\(Self.names)\nb\t\t10485760\t000000010000000000000002\t0")
        #expect(backup.isWorthRestoring(walBytesToReplay: 1_000_000, thresholdMegabytes: 1, thresholdPercentage: 30))
        #expect(!backup.isWorthRestoring(walBytesToReplay: 1_048_576, thresholdMegabytes: 1, thresholdPercentage: 30))
        #expect(!backup.isWorthRestoring(walBytesToReplay: 1_000_000, thresholdMegabytes: 1, thresholdPercentage: 9))
    }

    @Test(arguments: [
        "--envdir /none", "--scope a --datadir b --connstring= --envdir c --retries -1",
        "--scope a --datadir b --connstring= --envdir c --no_\("master") 1",
        "--scope a --datadir b --connstring= --envdir c --use_iam maybe",
        // Nothing there that WAL-E could be started with (TOOL-019).
        "--scope a --datadir b --connstring= --envdir /no/such/folder --role replica",
    ])
    func `what can't work ends with 2`(_ arguments: String) async {
        #expect(await HelperProgram.walERestore.run(arguments: arguments.split(separator: " ").map(String.init)) == 2)
    }
}
