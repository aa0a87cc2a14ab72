// Behaviour that Spilo and the operators of Crunchy Data and Percona depend on.

import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Operator compatibility") struct OperatorCompatibility {
        @Test func `a cluster runs with scripts and commands like those of the operators`() async throws {
            let lab = try await Lab.shared.value
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours, lab.ours])
            try await cluster.run { cluster in
                let (first, second) = (cluster.members[0], cluster.members[1])
                try await writeScripts(cluster)
                let agent = try first.start()
                try await cluster.waitForLeader(within: .seconds(60))
                #expect(try await first.sql("SELECT count(*) FROM restored") == "1")
                #expect(try await first.timeline() == 2)
                let postmaster = try #require(await first.postmasterPID())
                #expect(try #require(ProcessTable.entry(postmaster)).parentPID != agent.pid)

                try second.start()
                try await cluster.waitForStreaming(second)
                try await cluster.becomeHealthy()
                let logs = try await Shell.check("cat \(first.logFile) \(second.logFile)")
                for text in ["post_init output", "post_init error", "method output", "method error"] {
                    #expect(logs.contains(text), "\(text)")
                }

                let result = try await first.control(
                    "switchover --scheduled=now --force --primary=\(first.name) --candidate=")
                #expect(result.output.contains("switched over"), "\(result)")
                try await cluster.waitForStreaming(first)
                for member in cluster.members {
                    let copy = member.dataDirectory + "/patroni.dynamic.json"
                    try await eventually("\(copy) exists") { FileReading.exists(FilePath(copy)) ? true : nil }
                    // Temporary files are private until their mode is set.
                    let unreadable = try await Shell.run(
                        "find \(member.dataDirectory) ! -perm -g=r ! -name '*.??????' ! -name '*.new'")
                    #expect(unreadable.text.isEmpty)
                }
            }
            try await Janitor.release(cluster.folder)
        }

        /// The bootstrap method exits while its server is still in recovery. The configured target does not exist, so a second
        /// recovery would fail.
        private func writeScripts(_ cluster: TestCluster) async throws {
            let (first, second, bin) = (cluster.members[0], cluster.members[1], cluster.lab.postgresPrograms)
            let scripts = [
                "restore": """
                export PGDATA=\(first.dataDirectory)
                \(bin)/initdb -U postgres -A trust --no-sync --allow-group-access --data-checksums
                echo 'CREATE TABLE restored AS SELECT 1' | \(bin)/postgres --single postgres
                (umask 027; touch $PGDATA/standby.signal)
                \(bin)/pg_ctl start -l \(first.folder)/restore.log -o "-h '' -k \(first.folder)"
                (sleep 2; \(bin)/pg_ctl promote -W) &
                """,
                "post_init": "echo post_init output; echo post_init error >&2",
                "method": """
                echo method output; echo method error >&2
                \(bin)/pg_basebackup -c fast -h 127.0.0.1 -p \(first.postgresPort) -U replicator -D \(second.dataDirectory) -R
                \(bin)/pg_ctl start -D \(second.dataDirectory) -l \(second.folder)/copy.log -o "-h '' -k \(second.folder)"
                """,
            ]
            for (name, text) in scripts {
                try AtomicFile.write(FilePath("\(cluster.folder)/\(name)"), "#!/bin/sh -e\n\(text)\n", mode: 0o755)
            }
            var options = ClusterOptions()
            options.bootstrap = [
                "method: restore", "post_init: \(cluster.folder)/post_init",
                "restore: {command: \(cluster.folder)/restore, no_params: true, recovery_conf: "
                    + "{restore_command: 'false', recovery_target_name: absent, recovery_target_action: promote}}",
            ]
            options.postgres = [
                "create_replica_methods: [copy]", "copy: {command: \(cluster.folder)/method, no_params: true}",
            ]
            for member in cluster.members { try await cluster.writeFiles(of: member, options) }
        }
    }
}
