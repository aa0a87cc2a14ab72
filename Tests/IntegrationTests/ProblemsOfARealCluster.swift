// Causes problems in a real cluster, and checks that every interface reports them.

import Glibc
import PatroniDiagnostics
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Problems of a real cluster") struct ProblemsOfARealCluster {
        private func expect(_ expected: Set<ProblemCode>, on leader: TestMember) async throws {
            try await eventually("the problems are \(expected)", within: .seconds(60)) {
                let lists = [
                    try JSON.parse(try await leader.control("why -f json").output)["problems"],
                    try await leader.rest("GET", "/problems").json["problems"],
                ]
                let metrics = try await leader.rest("GET", "/metrics").body
                let found =
                    lists.map { Set(($0?.array ?? []).compactMap { ClusterProblem(json: $0)?.code }) }
                    + [Set(ProblemCode.allCases.filter { metrics.contains("code=\"\($0.rawValue)\"") })]
                if found.allSatisfy({ $0 == expected }) { return true }
                throw Missing(what: "\(lists)")
            }
        }

        @Test func `the command, the REST API and the metrics list the same problems`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "wal_reserve_size: 16MB",
                "parameters: {archive_mode: 'on', archive_command: 'true', max_prepared_transactions: 1}",
            ]
            options.postgres = ["callbacks: {on_stop: '/bin/true planted-argument'}"]
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await expect([], on: leader)
                try await Shell.check("test $(stat -c %s \(leader.dataDirectory)/pg_wal/pgsql_tmp.reserve) = 16777216")

                let receiver = try await replica.sql("SELECT pid FROM pg_stat_wal_receiver")
                try await Shell.check("kill -STOP \(receiver)")
                try await leader.sql("CREATE TABLE t ()")
                try await expect([.replicationStalled, .noFailoverCandidate, .processSuspended], on: leader)
                #expect(try await leader.control("ready").status == 1)
                #expect(try await leader.preflight().output.contains("replication-stalled"))
                try await Shell.check("kill -CONT \(receiver)")

                try await leader.sql("BEGIN; LOCK TABLE t; PREPARE TRANSACTION 'a'")
                let psql =
                    "\(cluster.lab.postgresPrograms)/psql -X \(Shell.quoted(TestMember.conninfo([leader.postgresPort])))"
                async let blocked = Shell.check("\(psql) -c 'TABLE t'", seconds: 90)
                try await expect([.sessionsBlocked], on: leader)
                try await leader.sql("ROLLBACK PREPARED 'a'")
                _ = try await blocked

                async let holder = Shell.run("\(psql) -c 'BEGIN; LOCK TABLE t; SELECT pg_sleep(90)'", seconds: 90)
                let session = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                try await eventually("the lock is held") { try await leader.sql("SELECT count(*) \(session)") == "1" }
                async let waiter = Shell.check("\(psql) -c 'TABLE t'", seconds: 90)
                try await expect([.sessionsBlocked], on: leader)
                try await leader.sql("SELECT pg_cancel_backend(pid) \(session)")
                _ = try await (holder, waiter)

                try await leader.sql("ALTER SYSTEM SET archive_command = 'false planted-argument'")
                try await leader.sql("SELECT pg_reload_conf(), pg_create_restore_point('a'), pg_switch_wal()")
                try await Shell.check(
                    "cd \(replica.dataDirectory); echo 'work_mem = 4G' >> postgresql.base.conf; chmod 500 .")
                try await leader.sql("CHECKPOINT")
                try await Shell.check(
                    "chmod 0 \(leader.dataDirectory)/" + (try await leader.sql("SELECT pg_relation_filepath('t')")))
                _ = try? await leader.sql("TABLE t")
                try await expect(
                    [.serverError, .archivingFails, .invalidConfigurationFile, .directoryNotWritable], on: leader)
                try await Shell.check("chmod 700 \(replica.dataDirectory)")

                try await expectWarningsAboutIneffectiveChanges(on: leader)
                try await expectReportWithoutSecrets(from: leader, replica: replica)
            }
        }

        @Test func `problems that a test write does not detect are reported`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "parameters: {archive_mode: 'on', archive_command: 'true', max_files_per_process: 900}"
            ]
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                let change = "-p max_files_per_process= -p shared_preload_libraries=auto_explain -p huge_pages=off"
                try #require(try await leader.control("edit-config --force -q \(change)").succeeded)
                try await expect([.pendingRestart], on: leader)
                for line in ["shared_preload_libraries = 'auto_explain, missing'", "bonjour = maybe"] {
                    try await Shell.check("echo \(Shell.quoted(line)) > \(leader.dataDirectory)/postgresql.auto.conf")
                    try await expect([.pendingRestart, .invalidConfigurationFile], on: leader)
                    try await Shell.check(": > \(leader.dataDirectory)/postgresql.auto.conf")
                    try await expect([.pendingRestart], on: leader)
                }

                try await Shell.check("chmod 0 \(replica.configurationFile)")
                replica.agent?.send(SIGHUP)
                try await expect([.pendingRestart, .invalidConfigurationFile], on: leader)
                try await Shell.check("chmod 644 \(replica.configurationFile)")
                replica.agent?.send(SIGHUP)

                if try await leader.sql("SELECT current_setting('server_version_num')::int >= 150000") == "t" {
                    // The C locale has no version.
                    let locale = "TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER icu ICU_LOCALE 'en' LOCALE 'C'"
                    try await leader.sql("CREATE DATABASE moved \(locale) COLLATION_VERSION '1.0'")
                    try await expect([.pendingRestart, .collationMismatch], on: leader)
                    try await leader.sql("ALTER DATABASE moved REFRESH COLLATION VERSION")
                }

                try await leader.sql("ALTER SYSTEM SET fsync = off")
                try await leader.sql("SELECT pg_reload_conf()")
                try await expect([.pendingRestart, .unsafeSetting], on: leader)
                try await leader.sql("ALTER SYSTEM RESET fsync")
                try await leader.sql("SELECT pg_reload_conf()")

                try await leader.sql("CREATE DATABASE shop")
                try await leader.sql("ALTER DATABASE shop SET default_transaction_read_only = on")
                try await expect([.pendingRestart, .clientsRejected], on: leader)
                try await leader.sql("DROP DATABASE shop")
                try await expect([.pendingRestart], on: leader)

                try await leader.sql("ALTER SYSTEM SET archive_command = 'while [ ! -e ../go ]; do sleep 1; done'")
                try await leader.sql("SELECT pg_reload_conf()")
                for _ in 0..<4 { try await leader.sql("SELECT pg_create_restore_point('a'), pg_switch_wal()") }
                try await expect([.pendingRestart, .archivingFails], on: leader)
                try await Shell.check("touch \(leader.folder)/go")
                let conninfo = TestMember.conninfo([leader.postgresPort], extra: "dbname=shop")
                _ = try? await TestMember.sql("SELECT", conninfo: conninfo, lab: cluster.lab)
                try await leader.sql("CREATE SEQUENCE s START 2 MAXVALUE 2")
                for _ in 0..<4 { _ = try? await leader.sql("SELECT nextval('s')") }
                try await expect([.pendingRestart, .clientsRejected], on: leader)
                #expect(try await leader.control("why").output.hasPrefix("Some clients are rejected"))

                try #require(try await leader.control("pause --wait").succeeded)
                try await replica.sql("SELECT pg_promote()")
                try await eventually("split-brain is reported") {
                    try await leader.control("why").output.hasPrefix("Split-brain.")
                }
            }
        }

        @Test func `an invalidated slot is notified, and a promoted replica does not replace it`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {wal_level: logical, wal_keep_size: 16MB}"]
            options.sections = ["notifications: {command: 'echo event:'}"]
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await replica.stop()
                try await invalidateNewSlot(on: leader)
                try await eventually("each slot is reported once") {
                    let problems = try await leader.rest("GET", "/problems").body
                    return ["feed", "own"].allSatisfy { problems.ranges(of: "\\\"\($0)\\\"").count == 1 }
                }
                try await expectEvents(
                    ["member_cannot_follow \(replica.name)", "redundancy_lost", "problem \(leader.name)"], in: cluster)

                try await Shell.check("rm -r \(replica.dataDirectory)")
                try replica.start()
                try await cluster.waitForStreaming(replica)
                try await expectEvents(["member_follows_again \(replica.name)", "redundancy_restored"], in: cluster)
                try #require(try await leader.control("switchover --force --candidate \(replica.name)").succeeded)
                try await expectEvents(["leader_changed \(replica.name)"], in: cluster)
                try await eventually("the new leader reports the slot") {
                    try await replica.report()["slot_problems"]?["feed"] != nil
                }
                #expect(try await replica.sql("SELECT count(*) FROM pg_replication_slots WHERE plugin > ''") == "0")
            }
        }

        private func invalidateNewSlot(on leader: TestMember) async throws {
            let slot = "-s slots.feed.database=postgres -s slots.feed.plugin=pgoutput -p max_slot_wal_keep_size=1MB"
            try #require(
                try await leader.control("edit-config --force -q \(slot) -s 'ignore_slots=[{name: own}]'").succeeded)
            try await leader.sql("SELECT pg_create_physical_replication_slot('own', true)")
            try await eventually("the slot is invalidated") {
                try await leader.sql("SELECT pg_create_restore_point('a'), pg_switch_wal(); CHECKPOINT")
                return try await leader.sql("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'feed'")
                    == "lost"
            }
            try #require(try await leader.control("edit-config --force -q -p max_slot_wal_keep_size=-1").succeeded)
        }

        private func expectEvents(_ expected: [String], in cluster: TestCluster) async throws {
            try await eventually("the notifications include \(expected)", within: .seconds(120)) {
                let sent = try await Shell.run("grep -h ^event: \(cluster.folder)/*/agent.log").output
                if expected.allSatisfy({ sent.contains($0) }) { return true }
                throw Missing(what: sent)
            }
        }

        @Test func `a missing member is reported in a cluster without replication slots`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres.append("use_slots: false")
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await expect([], on: leader)
                try await replica.killNode()
                try await expect([.memberMissing, .noFailoverCandidate], on: leader)
            }
        }

        @Test func `a restarted agent takes over a failed member, until that member is removed`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres.append("use_slots: false")
            try await TestCluster.with(.embedded, members: [ours, ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                try await expect([], on: leader)
                let replicas = try await cluster.replicas()
                let (failed, restarted) = try (#require(replicas.first), #require(replicas.last))
                try await failed.killNode()
                try await expect([.memberMissing], on: leader)
                try await restarted.stop()
                _ = try restarted.start()
                try await eventually("the restarted agent reports the failed member") {
                    try await restarted.rest("GET", "/why").json["failed_members"] == [.string("\(failed.name)")]
                }
                try #require(
                    try await leader.control("edit-config --force -q -s removed_members=\(failed.name)").succeeded)
                try await expect([], on: leader)
            }
        }

        private func expectWarningsAboutIneffectiveChanges(on leader: TestMember) async throws {
            let edit = try await leader.control("edit-config --force -q -p work_mem=4G -p archive_command=cp")
            #expect("\(edit)".contains("invalid value") && "\(edit)".contains("ALTER SYSTEM"), "\(edit)")
            try await eventually("the invalid value is a problem") {
                try await leader.control("why -f json").output.contains(ProblemCode.invalidParameter.rawValue)
            }
            let removal = try await leader.control("remove \(leader.name)")
            #expect(removal.status == 1 && "\(removal)".contains("is a member of cluster"), "\(removal)")
        }

        private func expectReportWithoutSecrets(from leader: TestMember, replica: TestMember) async throws {
            _ = try? await leader.sql("ALTER ROLE nobody PASSWORD 'planted-statement'")
            try #require(try await leader.control("edit-config --force -q -p app.token=planted-parameter").succeeded)
            let archive = "\(leader.folder)/report.tar.gz"
            try #require(try await leader.control("report -o \(archive)").succeeded)
            let names = try await Shell.check("tar -tzf \(archive)")
            for file in [
                "agent.log", "postgresql.log", "flight.jsonl", "configuration.yml", "why.json", "versions.txt",
            ] {
                #expect(names.contains("members/\(replica.name)/\(file)"))
            }
            let leaks = try await Shell.run("tar -xzOf \(archive) | grep -E 'planted|secret-'").output
            #expect(leaks.isEmpty)

            try await replica.killAgent()
            #expect(try await leader.control("report -o \(archive)").status == 1)
            #expect(try await leader.control("report -o \(archive).2").status == 3)
        }
    }
}
