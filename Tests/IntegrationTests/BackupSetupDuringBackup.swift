// `patronictl backup setup` is repeated while a backup ends, which makes pgBackRest rewrite `archive.info`.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Backup setup during a backup") struct BackupSetupDuringBackup {
        @Test func `a shared repository is accepted if a backup ends between the members' checks`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                let directory = replica.folder
                let wrapper = """
                    #!/bin/sh
                    case "$*" in *repo-ls*)
                        while [ -e \(directory)/hold ]; do touch \(directory)/held; sleep 0.2; done
                    esac
                    exec \(try await Shell.check("command -v pgbackrest")) "$@"
                    """
                try await Shell.check(
                    "echo \(Shell.quoted(wrapper)) > \(directory)/pgbackrest; chmod 755 \(directory)/pgbackrest")
                try await replica.stop()
                try replica.start(with: ["PATH": "\(directory):/usr/bin:/bin"])
                try await cluster.becomeHealthy()
                let command = "backup setup --force --repo \(leader.folder)/repository"
                let first = try await leader.control(command)
                try #require(first.succeeded, "\(first)")

                try await Shell.check("touch \(directory)/hold")
                async let repeated = leader.control(command)
                try await eventually("the replica's check is delayed") {
                    try await Shell.run("test -e \(directory)/held").succeeded
                }
                let backup = try await leader.control("backup")
                try await Shell.check("rm \(directory)/hold")
                #expect(backup.succeeded, "\(backup)")
                let result = try await repeated
                #expect(result.succeeded, "\(result)")
            }
        }
    }
}
