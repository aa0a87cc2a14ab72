// Whole clusters on PostgreSQL 17, 18 and 19, and the archive after a promotion has skipped timeline numbers.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Newer versions of PostgreSQL", .edge, .serialized) struct EdgeVersions {
        /// Two members of this version, the first one leading.
        private func with(
            _ version: Int, _ options: ClusterOptions = .init(), _ body: (TestCluster) async throws -> Void
        ) async throws {
            let programs = try #require(await NewerServer.programs(version))
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.prepare(.etcd3, members: [ours, ours], options: options)
            for member in cluster.members {
                try await Shell.check("sed -i 's#bin_dir: .*#bin_dir: \(programs)#' \(member.configurationFile)")
            }
            try await cluster.run { cluster in
                try cluster.members[0].start()
                try await cluster.waitForLeader(within: .seconds(60))
                try await cluster.becomeHealthy()
                try await body(cluster)
            }
            try await Janitor.release(cluster.folder)
        }

        @Test(.server(17), .server(19), arguments: [17, 19])
        func `an old leader that lost nothing keeps its data directory`(_ version: Int) async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "use_pg_rewind: false", "remove_data_directory_on_diverged_timelines: true",
                "parameters: {wal_keep_size: 64MB, transaction_timeout: 3s}",
            ]
            try await with(version, options) { cluster in
                for member in cluster.members {
                    try await Shell.check("cd \(member.dataDirectory) && touch marker && chmod 644 marker")
                }
                for _ in 1...2 {
                    let old = try await cluster.waitForLeader()
                    let result = try await old.control("switchover batman --force")
                    #expect(result.succeeded, "\(result)")
                    try await cluster.waitForLeader(otherThan: old)
                    try await cluster.becomeHealthy()
                }
                for member in cluster.members {
                    try await Shell.check("test -e \(member.dataDirectory)/marker")
                    let found = try await Shell.run("grep 'the local timeline has diverged' \(member.logFile)")
                    #expect(found.output == "")
                }
            }
        }

        @Test(.server(19)) func `a new cluster of 19 has as many locks as PostgreSQL gives it`() async throws {
            try await with(19) { cluster in
                for member in cluster.members {
                    let locks = try await member.sql("SHOW max_locks_per_transaction")
                    let pending = try await member.sql("SELECT count(*) FROM pg_settings WHERE pending_restart")
                    #expect(locks == "128" && pending == "0")
                }
            }
        }

        /// The next two numbers were claimed by another promotion, which did not take place.
        @Test func `after a failover the archive has every history up to the new timeline's`() async throws {
            let archive = try await Shell.check("mktemp -d \(Lab.shared.value.folder)/archive.XXXXXX")
            try await Shell.check("chmod 777 \(archive)")
            var options = ClusterOptions()
            options.postgres = ["recovery_conf: {restore_command: 'cp \(archive)/%f %p'}"]
            options.dynamicPostgres = [
                "use_pg_rewind: true",
                "parameters: {archive_mode: 'on', archive_command: 'test ! -f \(archive)/%f && cp %p \(archive)/%f'}",
            ]
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let old = try await cluster.waitForLeader()
                let timeline = try await old.timeline()
                try await cluster.etcd?.put("/service/batman/timeline", "\(timeline + 2)")
                try await old.killNode()
                let new = try await cluster.waitForLeader(otherThan: old)
                #expect(try await new.timeline() == timeline + 3)
                let wanted = (timeline + 1...timeline + 3).map { "0000000\($0).history" }.joined(separator: "\n")
                try await eventually("\(wanted) in the archive") {
                    let found = try await Shell.run("cd \(archive) && ls *.history").text
                    return found == wanted ? true : nil
                }
                // With a restore_command the old leader follows the newest timeline in the archive.
                try await cluster.becomeHealthy()
            }
        }
    }
}

/// PostgreSQL versions that are not installed on this machine.
private enum NewerServer {
    /// Nil when the version can't be installed.
    static func programs(_ version: Int) async -> String? {
        let folder = Lab.variable("FOLDER") ?? "/var/tmp/postgres-versions"
        let command = "\(Lab.root)/scripts/install-postgres \(version) \(folder)/\(version)"
        guard let result = try? await Shell.run(command, seconds: 300), result.succeeded else { return nil }
        return result.text
    }
}

extension Trait where Self == ConditionTrait {
    fileprivate static func server(_ version: Int) -> Self {
        .enabled("PostgreSQL \(version) can't be had here: scripts/install-postgres says why") {
            // Nothing is downloaded for a run without these suites.
            getenv("PATRONI_EDGES") == nil ? true : await NewerServer.programs(version) != nil
        }
    }
}
