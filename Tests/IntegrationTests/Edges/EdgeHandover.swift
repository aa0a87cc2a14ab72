// Planned stops of the primary with replication clients that are not members, and with a replica that reads the archive.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: handover", .serialized, .edge) struct EdgeHandover {
        /// `wal_sender_timeout` is off, so only the agent can end a wait.
        private func withPair(_ body: (TestCluster, TestMember, TestMember) async throws -> Void) async throws {
            var options = ClusterOptions()
            options.dynamic += ["ignore_slots: [{name: feed}]", "primary_start_timeout: 60"]
            options.dynamicPostgres = ["parameters: {wal_level: logical, wal_sender_timeout: 0}"]
            options.postgres = ["pg_hba: [local all all trust, host all all all trust, host replication all all trust]"]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                try await cluster.members[0].sql("CREATE TABLE t (filler text)")
                try await body(cluster, cluster.members[0], cluster.members[1])
            }
        }

        private func startConsumer(_ behaviour: LogicalConsumerProgram.Behaviour, on primary: TestMember) async throws
            -> Daemon
        {
            try await primary.sql("SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
            let command = LogicalConsumerProgram.commandLine(behaviour, port: primary.postgresPort, user: "postgres")
            let consumer = try Daemon("consumer", command: command, logFile: "\(primary.folder)/consumer.log")
            try await waitForStreaming(to: "capture", from: primary)
            return consumer
        }

        private func waitForStreaming(to client: String, from primary: TestMember) async throws {
            try await eventually("\(client) is streaming") {
                try await primary.sql("SELECT state FROM pg_stat_replication WHERE application_name = '\(client)'")
                    == "streaming"
            }
        }

        private func switchOver(from primary: TestMember, to replica: TestMember) async throws {
            let result = try await primary.control("switchover --candidate \(replica.name) --force", seconds: 150)
            try #require(result.output.contains("Successfully switched over"), "\(result)")
        }

        @Test func `a consumer that does not confirm and a frozen pg_receivewal are disconnected`() async throws {
            try await withPair { cluster, primary, replica in
                let consumer = try await startConsumer(.neverConfirming, on: primary)
                defer { consumer.send(SIGKILL) }
                try await Shell.check("mkdir \(cluster.folder)/wal")
                let receiver = try Daemon(
                    "pg_receivewal",
                    command: [
                        "\(cluster.lab.postgresPrograms)/pg_receivewal", "-n", "-D", "\(cluster.folder)/wal", "-d",
                        TestMember.conninfo([primary.postgresPort]),
                    ], logFile: "\(cluster.folder)/receiver.log")
                defer { receiver.send(SIGKILL) }
                try await waitForStreaming(to: "pg_receivewal", from: primary)
                receiver.send(SIGSTOP)
                try await primary.sql("INSERT INTO t VALUES ('x')")

                try await switchOver(from: primary, to: replica)
                try await cluster.waitForStreaming(primary)
                let log = await primary.agent?.log ?? ""
                #expect(log.contains(#"client "capture" (slot "feed""#) && log.contains(#"client "pg_receivewal""#))
            }
        }

        /// The first backlog fits into the consumer's receive buffer. The second is a single transaction.
        @Test(arguments: [LogicalConsumerProgram.Behaviour.slow, .slowAndSilent])
        func `a consumer that works through a backlog gets all rows`(_ behaviour: LogicalConsumerProgram.Behaviour)
            async throws
        {
            try await withPair { _, primary, replica in
                let consumer = try await startConsumer(behaviour, on: primary)
                defer { consumer.send(SIGKILL) }
                let step = behaviour == .slow ? "('x'); COMMIT" : "(repeat('x', 50000))"
                try await primary.sql("DO $$ BEGIN FOR n IN 1..400 LOOP INSERT INTO t VALUES \(step); END LOOP; END $$")
                try await switchOver(from: primary, to: replica)
                try await consumer.waitForEnd()
                #expect(await consumer.log.prefix { $0 == "." }.count == 400)
            }
        }

        /// The second member is tagged `nostream`. `restore_command` fails while the file `broken` exists in the archive.
        private func withArchiveReader(_ body: (TestCluster, TestMember, TestMember) async throws -> Void) async throws
        {
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.prepare(.etcd3, members: [ours, ours])
            let (primary, replica, archive) = (cluster.members[0], cluster.members[1], "\(cluster.folder)/archive")
            try await Shell.check("mkdir -m 777 \(archive)")
            var options = ClusterOptions()
            options.dynamic = ["ttl: 20", "loop_wait: 2", "retry_timeout: 3", "maximum_lag_on_failover: 100000000"]
            options.dynamicPostgres = [
                "use_pg_rewind: true",
                "recovery_conf: {restore_command: 'test ! -e \(archive)/broken && cp \(archive)/%f %p'}",
                "parameters: {archive_mode: 'on', archive_command: 'cp %p \(archive)/.%f && mv \(archive)/.%f \(archive)/%f'}",
            ]
            try await cluster.writeFiles(of: primary, options)
            options.sections = ["tags: {nostream: true}"]
            try await cluster.writeFiles(of: replica, options)
            try await cluster.run { cluster in
                try primary.start()
                try await cluster.waitForLeader()
                try replica.start()
                try await eventually("the replica reads the archive", within: .seconds(90)) {
                    try await cluster.view().contains { $0.state == "in archive recovery" }
                }
                try await body(cluster, primary, replica)
            }
            try await Janitor.release(cluster.folder)
        }

        @Test func `a switchover to a nostream replica keeps the commits that were not yet archived`() async throws {
            try await withArchiveReader { cluster, primary, replica in
                try await primary.sql("CREATE TABLE t AS SELECT generate_series(1, 1000)")
                try await switchOver(from: primary, to: replica)
                #expect(try await cluster.waitForLeader(otherThan: primary).sql("SELECT count(*) FROM t") == "1000")
                try await cluster.waitForStreaming(primary)
            }
        }

        @Test func `a switchover to a reader of a failing archive is cancelled without stopping the primary`()
            async throws
        {
            try await withArchiveReader { cluster, primary, replica in
                try await Shell.check("touch \(cluster.folder)/archive/broken")
                try await primary.sql("CREATE TABLE t AS SELECT generate_series(1, 1000)")
                let postmaster = await primary.postmasterPID()
                let result = try await primary.control("switchover --candidate \(replica.name) --force", seconds: 150)
                #expect(result.output.contains("has read the WAL archive only up to"), "\(result)")
                #expect(await primary.postmasterPID() == postmaster)
            }
        }
    }
}
