// Strict mode while the only standby is starting, or its agent is down.

import PatroniClusterModel
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: starting standby", .serialized, .edge) struct EdgeStartingStandby {
        private func withStrictPair(
            mode: String, usesSlots: Bool = true,
            _ body: (TestCluster, _ primary: TestMember, _ standby: TestMember) async throws -> Void
        ) async throws {
            var options = ClusterOptions()
            options.dynamic += ["synchronous_mode: \(mode)", "synchronous_mode_strict: true"]
            options.dynamicPostgres = ["parameters: {max_standby_archive_delay: -1}", "use_slots: \(usesSlots)"]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                try await waitForListedStandbys(1, in: cluster)
                try await cluster.members[0].sql("CREATE TABLE t (n int)")
                try await body(cluster, cluster.members[0], cluster.members[1])
            }
        }

        private func waitForListedStandbys(_ count: Int, in cluster: TestCluster) async throws {
            try await eventually("/sync lists \(count) standbys", within: .seconds(60)) {
                SyncState(stored: try await cluster.key("sync"), version: nil).standbys.count == count ? true : nil
            }
        }

        @Test(arguments: ["true", "quorum"])
        func `a restarted standby that waits for a snapshot confirms commits`(mode: String) async throws {
            try await withStrictPair(mode: mode) { cluster, primary, standby in
                let savepoints = String(repeating: "SAVEPOINT s; INSERT INTO t VALUES (0);", count: 70)
                let script =
                    "\(primary.lab.postgresPrograms)/psql -X '\(TestMember.conninfo([primary.postgresPort]))' "
                    + "-c 'BEGIN; \(savepoints) SELECT pg_sleep(900)'"
                let batch = Task { try await Shell.run(script, seconds: 910) }
                defer { batch.cancel() }
                try await eventually("the transaction is open") {
                    try await primary.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
                        ? true : nil
                }
                try await primary.sql("CHECKPOINT")
                try await primary.sql("SET synchronous_commit = remote_apply; INSERT INTO t VALUES (1)")
                try await standby.sql("CHECKPOINT")
                try await standby.stop()
                try await waitForListedStandbys(0, in: cluster)

                try standby.start()
                try await waitForListedStandbys(1, in: cluster)
                try await primary.sql("INSERT INTO t VALUES (2)")
                await #expect(throws: (any Error).self) { try await standby.sql("SELECT 1") }
            }
        }

        @Test func `a query on a restarted standby does not block commits`() async throws {
            try await withStrictPair(mode: "true") { cluster, primary, standby in
                func delayReplay(by delay: String) async throws {
                    _ = try await primary.rest(
                        "PATCH", "/config",
                        #"{"postgresql": {"recovery_conf": {"recovery_min_apply_delay": "\#(delay)"}}}"#)
                }
                try await primary.sql("SET synchronous_commit = remote_apply; INSERT INTO t VALUES (1)")
                // The delay holds the replay before the conflicting lock until the query has started.
                try await delayReplay(by: "1h")
                try await eventually("the delay") {
                    try await standby.sql("SHOW recovery_min_apply_delay") == "1h" ? true : nil
                }
                try await primary.sql("INSERT INTO t VALUES (2)")
                try await primary.sql("ALTER TABLE t ADD other int")
                try await standby.stop()
                try await waitForListedStandbys(0, in: cluster)

                try standby.start()
                try await eventually("the restart") { try await standby.sql("TABLE t") }
                let script =
                    "\(standby.lab.postgresPrograms)/psql -X '\(TestMember.conninfo([standby.postgresPort]))' "
                    + "-c 'SELECT pg_sleep(900) FROM t'"
                let query = Task { try await Shell.run(script, seconds: 910) }
                defer { query.cancel() }
                try await eventually("the query") {
                    try await standby.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
                        ? true : nil
                }
                try await delayReplay(by: "0")
                try await waitForListedStandbys(1, in: cluster)
                try await primary.sql("INSERT INTO t VALUES (3)")
                #expect(try await !query.value.succeeded)
            }
        }

        @Test(arguments: [true, false])
        func `a standby whose agent is down confirms commits, also after a restart of the leader's agent`(
            usesSlots: Bool
        ) async throws {
            try await withStrictPair(mode: "true", usesSlots: usesSlots) { cluster, primary, standby in
                try await standby.killAgent()
                try await waitForListedStandbys(0, in: cluster)
                // The leader changes synchronous_standby_names, if at all, directly after /sync.
                try await Task.sleep(for: .seconds(3))
                try await primary.sql("INSERT INTO t VALUES (1)")

                let memberKey = try await cluster.key("members/\(primary.name)")
                try await primary.killAgent()
                try primary.start()
                try await eventually("the new agent has published its member key") {
                    try await cluster.key("members/\(primary.name)") != memberKey ? true : nil
                }
                try await steadily("commits succeed", for: .seconds(5)) {
                    try await primary.sql("INSERT INTO t VALUES (2) RETURNING n").hasPrefix("2")
                }
                try standby.start()
                try await waitForListedStandbys(1, in: cluster)
            }
        }
    }
}
