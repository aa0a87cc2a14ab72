// Major upgrades in which replicas keep their table files, or have a reason not to.

import PatroniClusterModel
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Replicas in a major upgrade", .edge, .serialized) struct EdgeUpgradeLinks {
        /// Upgrades, and returns the output and the names of the replicas that have kept their files.
        private func upgrade(_ scenario: UpgradeScenario, _ options: String = "--force") async throws -> (
            output: String, linked: [String]
        ) {
            let replicas = scenario.cluster.members.dropFirst()
            var before: [String] = []
            for member in replicas { before.append(try await scenario.tableFileIdentity(on: member)) }
            let result = try await scenario.upgrade(options)
            try #require(result.succeeded, "\(result)")
            try await scenario.expectAllRows(on: scenario.version)
            var linked: [String] = []
            for (member, identity) in zip(replicas, before)
            where try await scenario.tableFileIdentity(on: member) == identity {
                linked.append(member.name)
            }
            return (result.output, linked)
        }

        private static func cascade(_ cluster: TestCluster) async throws {
            try await UpgradeScenario.shell(
                on: cluster.members[2],
                "sed -i '/^tags:/d' patroni.yml; echo 'tags: {replicatefrom: pg1}' >> patroni.yml")
        }

        @Test func `a WAL sender that does not exit does not block the replica`() async throws {
            try await UpgradeScenario.with(configure: Self.cascade) { scenario in
                let upstream = scenario.cluster.members[1]
                _ = try await scenario.tableFileIdentity(on: scenario.cluster.members[2])
                let sender = try await eventually("the cascade streams") {
                    Int(try await upstream.sql("SELECT pid FROM pg_stat_replication"))
                }
                try await UpgradeScenario.shell(on: upstream, "kill -STOP \(sender)")
                #expect(try await upgrade(scenario, "--force --link-last-replica").linked == ["pg1"])
            }
        }

        @Test(arguments: [[13, 15], [15, 18]])
        func `all replicas of a cascade keep their files, and one can be promoted`(_ versions: [Int]) async throws {
            var options = ClusterOptions()
            options.dynamic += ["synchronous_mode: true", "synchronous_mode_strict: true"]
            try await UpgradeScenario.with(
                from: versions[0], to: versions[1], options: options, configure: Self.cascade
            ) {
                scenario in
                let primary = scenario.cluster.members[0]
                let result = try await upgrade(scenario)
                #expect(result.linked == ["pg1", "pg2"])
                #expect(!result.output.contains("A member might be down"), "\(result.output)")
                try await eventually("the bundle is deleted") {
                    try await UpgradeScenario.shell(on: primary, "ls data").contains("upgrade_bundle") ? nil : true
                }
                #expect(try await primary.control("switchover --leader pg0 --candidate pg1 --force").succeeded)
                #expect(try await scenario.writer.lost(on: scenario.cluster.members[1]) == [])
            }
        }

        @Test(arguments: [("", []), ("--link-last-replica", ["pg1"])])
        func `the only replica keeps its files only on request`(option: String, linked: [String]) async throws {
            try await UpgradeScenario.with(members: 2) { scenario in
                let result = try await upgrade(scenario, "--force \(option)")
                #expect(result.linked == linked)
                #expect(result.output.contains("use --link-last-replica") == linked.isEmpty, "\(result.output)")
            }
        }

        @Test func `a retry does not claim that base backups were requested`() async throws {
            try await UpgradeScenario.with(members: 2) { scenario in
                async let first = scenario.upgrade()
                try await scenario.wait(for: .prepare)
                #expect(try await scenario.cluster.members[1].control("upgrade --abort batman").succeeded)
                #expect(try await !first.succeeded)
                let output = try await upgrade(scenario, "--continue --force").output
                #expect(output.contains("because the previous attempt did not link any replica"), "\(output)")
            }
        }

        @Test func `an option forces base backups`() async throws {
            try await UpgradeScenario.with { scenario in
                let result = try await upgrade(scenario, "--force --copy-replicas")
                #expect(result.linked == [])
            }
        }

        @Test func `a replica that has not replayed everything takes a base backup, and the output has the reason`()
            async throws
        {
            try await UpgradeScenario.with { scenario in
                _ = try await scenario.tableFileIdentity(on: scenario.cluster.members[2])
                let paused = scenario.cluster.members[2]
                try await paused.sql("SELECT pg_wal_replay_pause()")
                #expect(try await scenario.upgrade("--check").output.contains("because its replay is paused"))
                try await paused.sql("SELECT pg_wal_replay_resume()")
                async let outcome = upgrade(scenario)
                try await scenario.wait(for: .prepare)
                try await paused.sql("SELECT pg_wal_replay_pause()")
                let result = try await outcome
                #expect(result.linked == ["pg1"])
                #expect(result.output.contains("pg2: base backup, because its replay has stopped"), "\(result.output)")
            }
        }

        @Test func `after a failover, the reserve links its files from the new leader`() async throws {
            try await UpgradeScenario.with(members: 4) { scenario in
                let (leader, reserve) = (scenario.cluster.members[0], scenario.cluster.members[3])
                let identity = try await scenario.tableFileIdentity(on: reserve)
                async let result = scenario.upgrade()
                try await eventually("the reserve is waiting", within: .seconds(240), every: .milliseconds(20)) {
                    try await Shell.check("grep 'this replica is the reserve' \(reserve.logFile)")
                }
                try await reserve.killAgent()
                _ = try await result
                try await eventually("the other replicas stream") {
                    try await leader.sql("SELECT count(*) FROM pg_stat_replication") == "2" ? true : nil
                }
                try await eventually("a switchover") {
                    try await leader.control("switchover --leader pg0 --candidate pg1 --force").succeeded ? true : nil
                }
                try reserve.start()
                try await scenario.expectAllRows(on: 17)
                #expect(try await scenario.tableFileIdentity(on: reserve) == identity)
            }
        }

        @Test func `the reserve keeps the old cluster while no other replica streams`() async throws {
            try await UpgradeScenario.with { scenario in
                let (first, reserve) = (scenario.cluster.members[1], scenario.cluster.members[2])
                let identity = try await scenario.tableFileIdentity(on: reserve)
                async let result = scenario.upgrade()
                try await scenario.wait(for: .runPgUpgrade)
                // This file is written between the two renames, so the first replica never starts.
                try await UpgradeScenario.shell(on: first, "mkdir data.bin_dir")
                try await eventually("the first replica has disabled its old cluster", within: .seconds(120)) {
                    try await UpgradeScenario.shell(on: first, "test -e data-old-15/global/pg_control.old")
                }
                try await eventually("the reserve is waiting") {
                    try await first.control("why").output.contains("Method: keeping the old data") ? true : nil
                }
                try await UpgradeScenario.shell(on: reserve, "grep 15 data/PG_VERSION; test -e data/global/pg_control")
                try await UpgradeScenario.shell(on: first, "rmdir data.bin_dir")
                #expect(try await result.succeeded)
                try await scenario.expectAllRows(on: 17)
                #expect(try await scenario.tableFileIdentity(on: reserve) == identity)
            }
        }
    }
}
