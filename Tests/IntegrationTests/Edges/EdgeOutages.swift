// Full outages, rebuilds and manual upgrades, after which a safeguard must neither prevent a primary nor lose commits.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Outages", .edge) struct EdgeOutages {
        private static func withPair(
            _ options: ClusterOptions = .init(), _ body: (TestCluster, TestMember, TestMember) async throws -> Void
        ) async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                try await cluster.write("CREATE TABLE t (id int)")
                try await body(cluster, cluster.members[0], cluster.members[1])
            }
        }

        private static func waitForRows(_ count: Int, on member: TestMember) async throws {
            try await eventually("\(count) rows on \(member.name)", within: .seconds(60)) {
                try await member.sql("SELECT count(*) FROM t") == "\(count)" ? true : nil
            }
        }

        private static func waitForLockExpiry(_ cluster: TestCluster) async throws {
            try await eventually("the leader lock expires", within: .seconds(60)) {
                try await cluster.key("leader").isEmpty ? true : nil
            }
        }

        /// Waits until the member has logged `text` or accepts writes, and requires the former.
        private static func expectRefusal(_ text: String, by member: TestMember) async throws {
            let isWritable = try await eventually("the decision of \(member.name)", within: .seconds(90)) {
                () -> Bool? in
                if await member.isWritable { return true }
                return try await Shell.run("grep -q \(Shell.quoted(text)) \(member.logFile)").succeeded ? false : nil
            }
            try #require(!isWritable)
        }

        @Test func `a cluster starts again after an outage during a transaction with many subtransactions`()
            async throws
        {
            try await Self.withPair { cluster, first, second in
                let batch =
                    "BEGIN;" + String(repeating: "SAVEPOINT s; INSERT INTO t VALUES (0);", count: 70)
                    + "SELECT pg_sleep(600)"
                let session = Task { try await first.sql(batch) }
                try await eventually("the batch") {
                    try await first.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
                        ? true : nil
                }
                try await first.sql("CHECKPOINT")
                try await first.sql("INSERT INTO t VALUES (1)")
                try await Self.waitForRows(1, on: second)
                try await second.sql("CHECKPOINT")
                try await second.killNode()
                try await first.sql("INSERT INTO t VALUES (2)")
                try await first.killNode()
                session.cancel()
                try await Self.waitForLockExpiry(cluster)

                try first.start()
                try await cluster.waitForLeader(within: .seconds(90))
                try second.start()
                try await Self.waitForRows(2, on: second)
            }
        }

        @Test func `a primary that reboots within ttl keeps its commits through a long crash recovery`() async throws {
            var options = ClusterOptions()
            options.postgres = ["recovery_conf: {restore_command: 'while test -e ../slow; do sleep 0.2; done; false'}"]
            try await Self.withPair(options) { cluster, first, second in
                try await Self.waitForRows(0, on: second)
                kill(try #require(Int32(try await first.sql("SELECT pid FROM pg_stat_replication"))), SIGSTOP)
                try await first.sql("INSERT INTO t VALUES (1)")
                try await Shell.check("touch \(first.folder)/slow")
                try await first.killNode()
                // The agent of a rebooted host finds the identity of another boot in its member key.
                let member = try await cluster.key("members/\(first.name)")
                try await cluster.etcd?.put(
                    "/service/\(cluster.scope)/members/\(first.name)",
                    member.replacing(#""origin":""#, with: #""origin":"0"#).replacing(
                        #""storage":""#, with: #""storage":"0"#))
                try first.start()

                try await steadily("the leader keeps its lock", for: .seconds(25), every: .seconds(1)) {
                    try await cluster.key("leader") == first.name
                }
                try await Shell.check("rm \(first.folder)/slow")
                #expect(try await cluster.waitForLeader(within: .seconds(90)) === first)
                try await Self.waitForRows(1, on: second)
            }
        }

        @Test func `a replica beyond maximum_lag_on_failover waits for the former leader`() async throws {
            try await Self.withPair { cluster, first, second in
                try await Self.waitForRows(0, on: second)
                try await second.stop()
                for _ in 1...2 { try await first.sql("INSERT INTO t VALUES (1); SELECT pg_switch_wal()") }
                try await first.stop()
                try await Self.waitForLockExpiry(cluster)
                try second.start()

                try await Self.expectRefusal("maximum_lag_on_failover", by: second)
                try first.start()
                #expect(try await cluster.waitForLeader() === first)
                try await Self.waitForRows(2, on: second)
            }
        }

        @Test func `an old backup of the only member in /sync is not promoted`() async throws {
            var options = ClusterOptions()
            options.dynamic.append("synchronous_mode: true")
            try await Self.withPair(options) { cluster, first, second in
                let conninfo = Shell.quoted(
                    TestMember.conninfo([first.postgresPort], extra: "user=replicator password=secret-r"))
                try await Shell.check(
                    "\(first.lab.postgresPrograms)/pg_basebackup -d \(conninfo) -D \(first.folder)/backup -c fast -N")
                for _ in 1...2 { try await first.sql("INSERT INTO t VALUES (1); SELECT pg_switch_wal()") }
                try await Self.waitForRows(2, on: second)
                try await second.stop()
                try await eventually("/sync without a standby") {
                    try await cluster.key("sync").contains(second.name) ? nil : true
                }
                try await first.stop()
                try await Shell.check(
                    "cd \(first.folder) && chown -R --reference=data backup && rm -rf data && mv backup data")
                try await Self.waitForLockExpiry(cluster)
                try second.start()
                try first.start()

                try await Self.expectRefusal("cloned or restored after /sync listed this member", by: first)
                try await Self.waitForRows(2, on: second)
                let result = try await second.control("failover --candidate \(second.name) --force")
                #expect("\(result)".contains("not known to have all synchronous commits"))
                #expect(try await cluster.waitForLeader() === second)
                try await Self.waitForRows(2, on: first)
            }
        }

        @Test func `a new database takes over after the initialize key is deleted`() async throws {
            try await Self.withPair { cluster, first, second in
                try await first.stop()
                try await cluster.waitForLeader(otherThan: first)
                try await eventually("the history") { try await cluster.key("history").isEmpty ? nil : true }
                try await second.stop()
                try await Self.waitForLockExpiry(cluster)
                // Like pg_upgrade, these commands yield a new system identifier, timeline 1 and a later LSN.
                let owner = second.lab.user.map { "runuser -u \($0) -- " } ?? ""
                let programs = owner + second.lab.postgresPrograms
                try await Shell.check(
                    """
                    cd \(second.folder) && mv data old && \(programs)/initdb -N -A trust -U postgres data \
                    && \(programs)/pg_resetwal -l 000000010000000100000000 data \
                    && \(programs)/postgres --single -D data template1 < /dev/null
                    """)
                try await cluster.etcd?.remove("/service/\(cluster.scope)/initialize")
                try second.start()

                try await cluster.waitForLeader(within: .seconds(60))
                #expect(try await second.timeline() == 2)
            }
        }

        @Test func `the election does not wait for a primary that crashed in maintenance mode`() async throws {
            var options = ClusterOptions()
            options.postgres = ["recovery_conf: {restore_command: 'while test -e ../slow; do sleep 0.2; done; false'}"]
            try await Self.withPair(options) { cluster, first, second in
                try await Self.waitForRows(0, on: second)
                _ = try await second.control("pause --wait")
                try await Shell.check("touch \(first.folder)/slow")
                try await first.killPostmaster(SIGQUIT)
                try await Self.waitForLockExpiry(cluster)
                _ = try await second.control("resume")

                #expect(try await cluster.waitForLeader(within: .seconds(60)) === second)
                try await second.sql("INSERT INTO t VALUES (1)")
                try await Shell.check("rm \(first.folder)/slow")
                try await Self.waitForRows(1, on: first)
            }
        }

        @Test func `a replica whose agent was restarted is not promoted beside an unfenced primary`() async throws {
            try await Self.withPair { cluster, first, second in
                _ = try await second.control("pause --wait")
                try await first.stop()
                try await second.stop()
                try await Self.waitForLockExpiry(cluster)
                try second.start()
                try await eventually("the agent") { try await second.status(of: "/replica") == 200 ? true : nil }
                _ = try await second.control("edit-config --force --set pause=false")

                try await Self.expectRefusal("is still running on", by: second)
                try await first.killNode()
                #expect(try await cluster.waitForLeader(within: .seconds(60)) === second)
            }
        }
    }
}
