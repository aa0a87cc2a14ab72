// A restored data directory is recovered to its target, or PostgreSQL is not started.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct RecoveryTargetTests {
    @Test(arguments: [
        ("recovery_target_time = '2020-01-01 10:00' # x", "recovery_target_time = '2020-01-01 10:00'"),
        ("recovery_target = ''\n  Recovery_Target immediate", "recovery_target = 'immediate'"),
        ("recovery_target_xid=7#x\r\nrecovery_target_timeline = latest", "recovery_target_xid = '7'"),
        ("recovery_target_timeline = '2'", "recovery_target_timeline = '2'"),
        ("recovery_target_name = 'a'\nrecovery_target_name = ''", nil),
        ("#recovery_target_lsn = '0/1'\nrecovery_target_action = promote", nil),
    ])
    func `targets are read as PostgreSQL reads them`(text: String, target: String?) {
        #expect(RecoveryTarget(configuration: text)?.description == target)
    }

    @Test func `a restore stops at its target, and is refused if it cannot`() async throws {
        let (one, two) = (try TestMember("one"), try TestMember("two"))
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await two.clone(from: one)
            try await one.value("CREATE TABLE t AS SELECT 1 AS n")
            try await one.value("SELECT pg_create_restore_point('good')")
            try await one.value("DROP TABLE t")
            try await one.stop()
            let files = two.server.files
            func restore(to name: String) throws {
                let writer = ServerFileWriter(files: files)
                _ = try writer.createEmptyFileIfMissing(files.recoverySignal)
                _ = try writer.writeIfChanged(
                    files.autoConfFile,
                    "restore_command = 'cp \(one.server.files.walDirectory)/%f %p'\nrecovery_target_name = '\(name)'\n")
            }
            let database = try await two.database()

            try restore(to: "good")
            let refusal = await #expect(throws: JobFailure.self) {
                try await database.server.postmaster.start(
                    .standby(.member(Member(name: "one"))), timeout: .seconds(100))
            }
            #expect(refusal?.explanation.contains("recovery_target_name = 'good'") == true)
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            #expect(try await two.value("SELECT n FROM t") == "1")
            #expect(try await two.value("SELECT pg_is_in_recovery()") == "t")
            try await eventually("the new timeline") {
                await database.server.monitor.observe(leaderTimeline: nil, by: soon()).timelineOrigin?.reason
                    == "at restore point \"good\""
            }

            try await database.server.postmaster.stop(.fast, by: nil)
            try restore(to: "absent")
            await #expect(throws: JobFailure.self) {
                try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            }
            #expect(RecoveryTarget.pending(in: files)?.description == "recovery_target_name = 'absent'")
        }
    }
}
