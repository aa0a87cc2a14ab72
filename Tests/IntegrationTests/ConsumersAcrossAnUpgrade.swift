// The logical slots of a version whose pg_upgrade does not migrate them.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Logical consumers across a major upgrade") struct ConsumersAcrossAnUpgrade {
        @Test func `a consumer that has every change continues, and any other blocks the upgrade`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {wal_level: logical}"]
            try await UpgradeScenario.with(members: 1, store: .embedded, options: options) { scenario in
                let primary = scenario.cluster.members[0]
                let conninfo = TestMember.conninfo([primary.postgresPort])
                @discardableResult func quiet(_ sql: String) async throws -> String {
                    try await TestMember.sql(sql, conninfo: conninfo + " dbname=quiet", lab: primary.lab)
                }
                try await primary.sql("CREATE DATABASE quiet")
                try await quiet("CREATE TABLE t (n int)")
                let slots = ["streamed": "postgres", "polled": "quiet", "unread": "quiet"].map {
                    "-s 'slots.\($0.key)={database: \($0.value), plugin: test_decoding}'"
                }
                try #require(try await primary.control("edit-config --force " + slots.joined(separator: " ")).succeeded)
                let list =
                    "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE confirmed_flush_lsn > '0/0'"
                try await eventually("the slots exist") {
                    try await primary.sql(list) == "polled,streamed,unread" ? true : nil
                }
                try await quiet("INSERT INTO t VALUES (1)")
                try await quiet("SELECT count(*) FROM pg_logical_slot_get_changes('polled', NULL, NULL)")
                // None of these concerns the consumer.
                try await quiet("ANALYZE t; SELECT pg_logical_emit_message(true, 'patroni', '')")
                try await primary.sql(
                    "CREATE TABLE other (n int); SELECT pg_logical_emit_message(false, 'heartbeat', 'x')")
                try await primary.sql("TRUNCATE other")

                let before = Set(await scenario.writer.acknowledged.map { "\($0)" })
                async let streamed = Shell.run(
                    "\(scenario.programs)/pg_recvlogical -d \(Shell.quoted(conninfo)) -S streamed --start -n -s 1 -F 1 -f \(primary.folder)/stream",
                    seconds: 400)
                try await eventually("the consumer is connected") {
                    try await primary.sql("SELECT active FROM pg_replication_slots WHERE slot_name = 'streamed'") == "t"
                        ? true : nil
                }
                let refusal = try await scenario.upgrade()
                #expect(!refusal.succeeded && refusal.output.contains("catch up): unread\n"), "\(refusal)")

                try await quiet("SELECT count(*) FROM pg_logical_slot_get_changes('unread', NULL, NULL)")
                let result = try await scenario.upgrade()
                #expect(result.succeeded, "\(result)")
                try await scenario.expectAllRows(on: 17)
                #expect(try await primary.sql(list) == "polled,streamed,unread")

                _ = try await streamed
                let changes =
                    try await Shell.check("cat \(primary.folder)/stream") + "\n"
                    + primary.sql("SELECT data FROM pg_logical_slot_get_changes('streamed', NULL, NULL)")
                let received = changes.split(separator: "\n").filter { $0.contains("INSERT") }
                    .flatMap { $0.split { !$0.isNumber } }.map { String($0) }
                let expected = Set(await scenario.writer.acknowledged.map { "\($0)" }).subtracting(before)
                #expect(!expected.isEmpty && expected.subtracting(received).isEmpty)
            }
        }
    }
}
