// Causes problems in a real cluster, and checks that every interface reports them.

import PatroniDiagnostics
import PatroniSupport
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
                try await Shell.check("kill -CONT \(receiver)")

                try await leader.sql("BEGIN; LOCK TABLE t; PREPARE TRANSACTION 'a'")
                let psql =
                    "\(cluster.lab.postgresPrograms)/psql -X \(Shell.quoted(TestMember.conninfo([leader.postgresPort])))"
                async let blocked = Shell.check("\(psql) -c 'TABLE t'", seconds: 90)
                try await expect([.sessionsBlocked], on: leader)
                try await leader.sql("ROLLBACK PREPARED 'a'")
                _ = try await blocked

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

        private func expectWarningsAboutIneffectiveChanges(on leader: TestMember) async throws {
            let edit = try await leader.control("edit-config --force -q -p work_mem=4G -p archive_command=cp")
            #expect("\(edit)".contains("invalid value") && "\(edit)".contains("ALTER SYSTEM"), "\(edit)")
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
