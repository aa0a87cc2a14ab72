// `patronictl lost` from the kept WAL through the decoder process and the REST API to psql.

import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("Lost transactions after a failover") struct LostTransactionsAfterFailover {
        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamic = ["ttl: 20", "loop_wait: 2", "retry_timeout: 3", "maximum_lag_on_failover: 10000000000"]
            options.dynamicPostgres = ["use_pg_rewind: true", "parameters: {wal_level: logical}"]
            options.environment = ["PATRONI_RESTAPI_USERNAME": "admin", "PATRONI_RESTAPI_PASSWORD": "secret"]
            return options
        }

        private func peakKilobytes(_ member: TestMember) async throws -> Int {
            let pid = try #require(member.agent?.pid)
            let text = try await Shell.check("awk '/VmHWM/ { printf $2 }' /proc/\(pid)/status")
            return try #require(Int(text))
        }

        @Test(.disabled(if: Lab.isOverridden, "Patroni has no such command"))
        func `a restart of the first primary loses nothing`() async throws {
            try await TestCluster.with(.embedded, members: [try await Lab.shared.value.ours], options: Self.options) {
                cluster in
                let leader = try await cluster.waitForLeader()
                try await leader.stop()
                try leader.start()
                try await eventually("the history has the promotion", within: .seconds(90)) {
                    try await leader.rest("GET", "/history").body.contains(leader.name) ? true : nil
                }
                try await eventually("the restart is recorded") {
                    let shown = try await leader.control("lost show")
                    return shown.succeeded && shown.output == "-- nothing was lost\n" ? true : nil
                }
            }
        }

        @Test(.disabled(if: Lab.isOverridden, "Patroni has no such command"))
        func `a large loss is streamed without growing the agent, and missing members make the output incomplete`()
            async throws
        {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.embedded, members: [ours, ours], options: Self.options) { cluster in
                let old = try await cluster.waitForLeader()
                let new = try #require(try await cluster.replicas().first)
                try await cluster.write("CREATE TABLE t (id int PRIMARY KEY, v text, until timestamp)")
                try await eventually("the replica has the table") { try await new.sql("SELECT count(*) FROM t") }
                try await new.stop()
                _ = try await old.sql(
                    "INSERT INTO t SELECT n, repeat('x', 1900), '294276-12-31' FROM generate_series(1, 15000) n")
                try await old.stop()
                try new.start()
                try await eventually("\(new.name) accepts writes", within: .seconds(90)) {
                    await new.isWritable ? true : nil
                }
                let missing = try await new.control("lost show")
                #expect(missing.status == 3 && !missing.output.contains("nothing was lost"), "\(missing)")

                try old.start()
                try await cluster.waitForStreaming(old, within: .seconds(120))
                let (before, script) = (try await peakKilobytes(old), "\(cluster.folder)/lost.sql")
                let shown = try await old.control("lost show > \(script)")
                #expect(shown.status == 0, "\(shown)")
                // The script has 30 MB.
                #expect(try await peakKilobytes(old) - before < 20_000)
                let conninfo = Shell.quoted(TestMember.conninfo([new.postgresPort]))
                try await Shell.check("\(cluster.lab.postgresPrograms)/psql -Xq \(conninfo) -f \(script)", seconds: 300)
                #expect(try await new.sql("SELECT count(*) FROM t WHERE until = '294276-12-31'") == "15000")

                let limited = try await old.rest("GET", "/lost?changes", extra: "-u admin:secret").json
                #expect(limited["lost"]?.array?.first?["changes_problem"]?.string?.hasPrefix("INCOMPLETE") == true)
                #expect(try await old.control("lost show > /dev/full").status == 1)
            }
        }
    }
}
