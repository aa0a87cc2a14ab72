// A primary that is slow or pauses is given up only for a successor that can do better.

import Glibc
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Slow primaries", .edge) struct EdgeSlowPrimary {
        /// The postmaster syncs its PID file before it signals any child.
        @Test(arguments: ["base/*", "postmaster.pid"])
        func `a slow shutdown outlasts the lease during a DCS outage`(slowFiles: String) async throws {
            try await Self.withPair { pair in
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                try await pair.stall("\(pair.primary.dataDirectory)/\(slowFiles)")
                pair.cluster.etcd?.daemon.send(SIGSTOP)
                try await eventually("the demotion", within: .seconds(40)) {
                    try await pair.primary.status(of: "/primary") == 503 ? true : nil
                }
                try await pair.expectPrimarySurvives(for: .seconds(15))
                try await pair.endStall()
                try await eventually("the read-only start", within: .seconds(60)) {
                    try await pair.primary.sql("SELECT pg_is_in_recovery()") == "t" ? true : nil
                }
                #expect(await !pair.primary.logged("received immediate shutdown"))
                pair.cluster.etcd?.daemon.send(SIGCONT)
                try await pair.cluster.waitForLeader(within: .seconds(60))
            }
        }

        /// A restart of etcd renews the session that the leader lock shares with the member key.
        @Test func `a replica takes over if the DCS returns during a slow demotion`() async throws {
            try await Self.withPair { pair in
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                try await pair.stall("\(pair.primary.dataDirectory)/base/*")
                pair.cluster.etcd?.daemon.send(SIGSTOP)
                try await eventually("the shutdown checkpoint", within: .seconds(40)) {
                    await pair.primary.logged("checkpoint starting: shutdown") ? true : nil
                }
                let etcd = try await pair.cluster.etcd?.restart()
                defer { etcd?.send(SIGKILL) }
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(60))
                #expect(try await pair.replica.sql("TABLE t") == "1")
                try await pair.endStall()
                try await pair.cluster.waitForStreaming(pair.primary)
                #expect(await !pair.primary.logged("received immediate shutdown"))
            }
        }

        /// With sealed failover, only the fencer has the end of the previous agent's lease.
        @Test func `an agent that restarts in a DCS outage stops the primary before the fencer does`() async throws {
            try await Self.withPair(["synchronous_mode: true", "retry_timeout: 9"]) { pair in
                pair.primary.agent?.send(SIGKILL)
                pair.cluster.etcd?.daemon.send(SIGSTOP)
                try await pair.expectPrimarySurvives(for: .seconds(5))
                try pair.primary.start()
                try await eventually("the read-only start", within: .seconds(60)) {
                    try await pair.primary.sql("SELECT pg_is_in_recovery()") == "t" ? true : nil
                }
                #expect(await !pair.primary.logged("database system was interrupted"))
                pair.cluster.etcd?.daemon.send(SIGCONT)
                try await pair.cluster.waitForLeader(within: .seconds(60))
            }
        }

        @Test func `a switchover during a smart shutdown waits for its candidate`() async throws {
            try await Self.withPair { pair in
                let receiver = try #require(Int32(await pair.replica.sql("SELECT pid FROM pg_stat_wal_receiver")))
                kill(receiver, SIGSTOP)
                defer { kill(receiver, SIGCONT) }
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                kill(try #require(pair.postmaster), SIGTERM)
                _ = try await pair.replica.control("switchover --force")
                #expect(await pair.primary.logged("cancelling the switchover"))
                #expect(await !pair.primary.logged("received fast shutdown"))
            }
        }

        /// Begins a DCS outage while one session waits for the disk, and returns when that session is suspended.
        private static func outlastLease(in pair: Pair) async throws {
            try await pair.stall("\(pair.primary.dataDirectory)/pg_wal/*")
            Task { _ = try? await pair.primary.sql("INSERT INTO t VALUES (2)") }
            pair.cluster.etcd?.daemon.send(SIGSTOP)
            try await eventually("the fencing", within: .seconds(40)) {
                await pair.primary.logged("PostgreSQL can still commit") ? true : nil
            }
        }

        @Test func `a lagging replica receives every commit if a session outlasts the lease`() async throws {
            try await Self.withPair { pair in
                let receiver = try #require(Int32(await pair.replica.sql("SELECT pid FROM pg_stat_wal_receiver")))
                kill(receiver, SIGSTOP)
                defer { kill(receiver, SIGCONT) }
                // More WAL than the socket buffers hold.
                try await pair.primary.sql("SELECT pg_logical_emit_message(true, 'p', repeat('x', 40000000))")
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                try await Self.outlastLease(in: pair)
                try await pair.expectPrimarySurvives(for: .seconds(15))
                kill(receiver, SIGCONT)
                try await eventually("the acknowledged row", within: .seconds(20)) {
                    try await pair.replica.sql("SELECT count(*) FROM t WHERE id = 1") == "1" ? true : nil
                }
                // The session never exits, so the replica takes over.
                pair.cluster.etcd?.daemon.send(SIGCONT)
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(90))
                try await pair.endStall()
            }
        }

        @Test(arguments: [false, true])
        func `a suspended session completes its commit once the lock is renewed`(restartsAgent: Bool) async throws {
            try await Self.withPair { pair in
                try await Self.outlastLease(in: pair)
                try await pair.endStall()
                if restartsAgent {
                    pair.primary.agent?.send(SIGKILL)
                    try await eventually("the agent's exit") { pair.primary.isAgentRunning ? nil : true }
                    try pair.primary.start()
                }
                try await pair.expectPrimarySurvives(for: .seconds(5))
                let etcd = try await pair.cluster.etcd?.restart()
                defer { etcd?.send(SIGKILL) }
                try await eventually("the commit", within: .seconds(40)) {
                    try await pair.cluster.waitForLeader().sql("TABLE t") == "2" ? true : nil
                }
                #expect(await pair.primary.logged("resuming the sessions"))
                #expect(await !pair.primary.logged("received immediate shutdown"))
            }
        }

        @Test func `a session that also outlasts the renewed lease causes a failover`() async throws {
            try await Self.withPair { pair in
                try await Self.outlastLease(in: pair)
                let etcd = try await pair.cluster.etcd?.restart()
                defer { etcd?.send(SIGKILL) }
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(60))
                #expect(await pair.primary.logged("resuming the sessions"))
                try await pair.endStall()
            }
        }

        @Test func `primary_stop_timeout does not interrupt a restart`() async throws {
            try await Self.withPair(["synchronous_mode: true", "primary_stop_timeout: 2"]) { pair in
                try await pair.stall("\(pair.primary.dataDirectory)/postmaster.pid")
                let restart = Task {
                    try await pair.primary.control("restart \(pair.cluster.scope) \(pair.primary.name) --force")
                }
                try await pair.expectPrimarySurvives(for: .seconds(10))
                try await pair.endStall()
                #expect(try await restart.value.succeeded)
            }
        }

        /// The test requests the shutdown itself, because the stall would also block the checkpoint that precedes it.
        @Test(arguments: [0, 3])
        func `a restarted agent completes a switchover whose shutdown has begun`(stopTimeout: Int) async throws {
            try await Self.withPair(["synchronous_mode: true", "primary_stop_timeout: \(stopTimeout)"]) { pair in
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                pair.primary.agent?.send(SIGKILL)
                try await eventually("the agent's exit") { pair.primary.isAgentRunning ? nil : true }
                try await pair.stall("\(pair.primary.dataDirectory)/base/*")
                kill(try #require(pair.postmaster), SIGINT)
                try await eventually("the shutdown checkpoint") {
                    await pair.primary.logged("checkpoint starting: shutdown") ? true : nil
                }
                _ = try await pair.replica.control("switchover --force")
                try pair.primary.start()
                try await eventually("the demotion") {
                    await pair.primary.logged("switchover: demoting myself") ? true : nil
                }
                if stopTimeout == 0 {
                    try await pair.expectPrimarySurvives(for: .seconds(5))
                    try await pair.endStall()
                }
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(40))
                #expect(try await pair.replica.sql("TABLE t") == "1")
                #expect(await pair.primary.logged("received immediate shutdown") == (stopTimeout > 0))
                if stopTimeout > 0 { try await pair.endStall() }
            }
        }

        @Test func `a slow restart outlasts primary_start_timeout, and is ended by a manual failover`() async throws {
            try await Self.withPair(["primary_start_timeout: 3"]) { pair in
                try await pair.stall("\(pair.primary.dataDirectory)/postmaster.pid")
                let restart = Task {
                    try await pair.primary.control("restart \(pair.cluster.scope) \(pair.primary.name) --force")
                }
                defer { restart.cancel() }
                try await pair.expectPrimarySurvives(for: .seconds(25))
                _ = try await pair.replica.control("failover --candidate \(pair.replica.name) --force")
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(40))
                try await pair.endStall()
            }
        }

        @Test func `an exiting agent with stalled storage releases the lock to a replica whose storage works`()
            async throws
        {
            try await Self.withPair { pair in
                try await pair.stall("\(pair.cluster.folder)/*/pg_wal/*")
                pair.primary.agent?.send(SIGTERM)
                try await pair.expectPrimarySurvives(for: .seconds(35))
                try await pair.stall("\(pair.primary.dataDirectory)/pg_wal/*")
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(40))
                try await pair.endStall()
            }
        }

        @Test func `an exiting leader reports the state stopping to its successor`() async throws {
            try await Self.withPair { pair in
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                try await pair.stall("\(pair.primary.dataDirectory)/base/*")
                pair.primary.agent?.send(SIGTERM)
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(60))
                #expect(try await pair.primary.rest("GET", "/patroni").json["state"]?.string == "stopping")
                try await pair.endStall()
            }
        }

        @Test func `a replica that is syncing its data directory after a crash is not a candidate`() async throws {
            try await Self.withPair { pair in
                try await pair.stall("\(pair.replica.dataDirectory)/base/*")
                kill(try #require(await pair.replica.postmasterPID()), SIGQUIT)
                try await eventually("the crash recovery", within: .seconds(40)) {
                    await pair.replica.logged("interrupted while in recovery") ? true : nil
                }
                try await steadily("the replica reports no LSN", for: .seconds(10), every: .seconds(1)) {
                    try await pair.replica.rest("GET", "/patroni").json["xlog"] == nil
                }
                try await pair.endStall()
                try await pair.cluster.waitForStreaming(pair.replica)
            }
        }

        @Test func `a slow sync of the control file does not block the status query`() async throws {
            try await Self.withPair(["synchronous_mode: true"]) { pair in
                try await pair.stall("\(pair.primary.dataDirectory)/global/pg_control")
                let checkpoint = Task { try await pair.primary.sql("CHECKPOINT") }
                try await steadily("the primary is healthy", for: .seconds(10), every: .seconds(1)) {
                    try await pair.primary.status(of: "/health") == 200
                }
                try await pair.endStall()
                _ = await checkpoint.result
            }
        }

        @Test func `a synchronous standby takes over only if its own storage works`() async throws {
            try await Self.withPair(["synchronous_mode: true"]) { pair in
                try await pair.stall("\(pair.cluster.folder)/*/pg_wal/*")
                let commit = Task { try await pair.primary.sql("INSERT INTO t VALUES (1)") }
                defer { commit.cancel() }
                try await pair.expectPrimarySurvives(for: .seconds(30))
                #expect(await pair.primary.logged("has also stalled"))
                try await pair.stall("\(pair.primary.dataDirectory)/pg_wal/*")
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(40))
                try await pair.endStall()
            }
        }

        @Test func `an asynchronous primary with stalled storage is replaced only by a manual failover`() async throws {
            try await Self.withPair { pair in
                try await pair.stall("\(pair.primary.dataDirectory)/pg_wal/*")
                let commit = Task { try await pair.primary.sql("INSERT INTO t VALUES (1)") }
                defer { commit.cancel() }
                try await pair.expectPrimarySurvives(for: .seconds(40))
                #expect(await pair.primary.logged("a failover could lose commits"))
                _ = try await pair.replica.control("failover --candidate \(pair.replica.name) --force")
                try await pair.cluster.waitForLeader(otherThan: pair.primary, within: .seconds(40))
                try await pair.endStall()
            }
        }

        @Test(arguments: [true, false])
        func `the primary continues after a pause of all hosts, or of its own in a strict pair`(isStrict: Bool)
            async throws
        {
            try await Self.withPair(["synchronous_mode: true", "synchronous_mode_strict: \(isStrict)"]) { pair in
                try await pair.pause(isStrict ? [pair.primary] : pair.cluster.members, for: .seconds(6))
                try await pair.expectPrimarySurvives(for: .seconds(5))
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
            }
        }

        @Test func `a standby that returns during a DCS outage confirms commits in strict mode`() async throws {
            try await Self.withPair(["synchronous_mode: true", "synchronous_mode_strict: true", "failsafe_mode: true"])
            { pair in
                try await pair.primary.sql(
                    """
                    SET synchronous_commit = local; ALTER ROLE replicator NOLOGIN;
                    """)
                try await pair.primary.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
                // The last standby leaves /sync only if its data has been replaced.
                try await pair.replica.stop()
                try await Shell.check("touch \(pair.replica.dataDirectory)/patroni.cloned")
                try pair.replica.start()
                try await eventually("the standby runs") { try await pair.replica.status(of: "/replica") == 200 }
                try await eventually("the placeholder", within: .seconds(40)) {
                    try await pair.primary.sql("SHOW synchronous_standby_names").contains("placeholder") ? true : nil
                }
                pair.cluster.etcd?.daemon.send(SIGSTOP)
                try await pair.primary.sql("SET synchronous_commit = local; ALTER ROLE replicator LOGIN")
                try await eventually("the standby's name", within: .seconds(40)) {
                    try await pair.primary.sql("SHOW synchronous_standby_names") == pair.replica.name ? true : nil
                }
                try await pair.primary.sql("INSERT INTO t VALUES (1)")
                pair.cluster.etcd?.daemon.send(SIGCONT)
            }
        }

        @Test(arguments: [false, true])
        func `a sealed failover requires a restore_command that responds in time`(isSlow: Bool) async throws {
            let command = "recovery_conf: {restore_command: 'test -e ../slow && sleep 4; false'}"
            try await Self.withPair(["synchronous_mode: true"], postgres: [command]) { pair in
                if isSlow { try await Shell.check("touch \(pair.replica.folder)/slow") }
                try await pair.primary.killNode()
                let expected = isSlow ? "by acquiring session lock" : "in a sealed failover"
                try await eventually("the promotion", within: .seconds(60)) {
                    await pair.replica.agent?.log.contains("promoted self to leader \(expected)") == true ? true : nil
                }
                try await Shell.check("rm -f \(pair.replica.folder)/slow")
                #expect(await pair.replica.agent?.log.contains("sealed failover is not used") == isSlow)
            }
        }

        @Test func `a promotion does not request the history files of skipped timeline IDs from the archive`()
            async throws
        {
            try await Self.withPair(postgres: ["recovery_conf: {restore_command: 'echo %f >> ../requested; false'}"]) {
                pair in
                try await pair.cluster.etcd?.put("/service/\(pair.cluster.scope)/timeline", "7")
                try await pair.primary.stop()
                try await pair.cluster.waitForLeader(otherThan: pair.primary)
                #expect(try await pair.replica.timeline() == 8)
                let requested = try await Shell.check("cat \(pair.replica.folder)/requested")
                #expect(requested.contains("00000008.history") && !requested.contains("00000005.history"))
                try await eventually("the original restore_command") {
                    try await pair.replica.sql("SHOW restore_command").contains("case") ? nil : true
                }
            }
        }
    }
}
