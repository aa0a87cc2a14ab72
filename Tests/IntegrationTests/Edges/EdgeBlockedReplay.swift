// A failover while queries block the WAL replay on every replica.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: blocked replay", .serialized, .edge) struct EdgeBlockedReplay {
        @Test(arguments: ["true", "quorum"])
        func `commits resume in strict mode`(mode: String) async throws {
            var options = ClusterOptions()
            options.dynamic += ["synchronous_mode: \(mode)", "synchronous_mode_strict: true"]
            options.dynamicPostgres = ["parameters: {max_standby_streaming_delay: -1}"]
            let cluster = try await TestCluster.start(.etcd3, options: options)
            try await cluster.run { cluster in
                let old = try await cluster.waitForLeader()
                let replicas = cluster.members.filter { $0 !== old }
                try await old.sql("CREATE TABLE t AS SELECT 1 AS n")
                var sessions: [Task<String, any Error>] = []
                for replica in replicas {
                    try await eventually("\(replica.name) has the table") { try await replica.sql("TABLE t") }
                    let script =
                        "\(replica.lab.postgresPrograms)/psql -X '\(TestMember.conninfo([replica.postgresPort]))' -c 'SELECT pg_sleep(200) FROM t'"
                    sessions.append(Task { try await Shell.check(script, seconds: 210) })
                    try await eventually("the query runs on \(replica.name)") {
                        try await replica.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
                            ? true : nil
                    }
                }
                try await old.sql("BEGIN; LOCK t; INSERT INTO t VALUES (2); COMMIT")
                for replica in replicas {
                    try await eventually("the replay is blocked on \(replica.name)") {
                        try await replica.report()["replay_blocked"]?.bool
                    }
                }

                try await old.killNode()
                let new = try await cluster.waitForLeader(otherThan: old)
                try await eventually("a commit is acknowledged") { try await new.sql("INSERT INTO t VALUES (3)") }
                #expect(try await new.sql("SELECT count(*) FROM t WHERE n < 3") == "2")
                for session in sessions { await #expect(throws: (any Error).self) { try await session.value } }
            }
        }
    }
}
