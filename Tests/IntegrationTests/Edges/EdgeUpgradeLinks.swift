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

        @Test(arguments: [[13, 15], [15, 18]])
        func `all replicas of a cascade keep their files, and one can be promoted`(_ versions: [Int]) async throws {
            var options = ClusterOptions()
            options.dynamic += ["synchronous_mode: true", "synchronous_mode_strict: true"]
            let configure: (TestCluster) async throws -> Void = { cluster in
                try await UpgradeScenario.shell(
                    on: cluster.members[2],
                    "sed -i '/^tags:/d' patroni.yml; echo 'tags: {replicatefrom: pg1}' >> patroni.yml")
            }
            try await UpgradeScenario.with(from: versions[0], to: versions[1], options: options, configure: configure) {
                scenario in
                let primary = scenario.cluster.members[0]
                #expect(try await upgrade(scenario).linked == ["pg1", "pg2"])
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
                try await scenario.cluster.members[2].sql("SELECT pg_wal_replay_pause()")
                let result = try await upgrade(scenario)
                #expect(result.linked == ["pg1"])
                #expect(result.output.contains("pg2: base backup, because its replay has stopped"), "\(result.output)")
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
                    try await Shell.check("grep 'keeping the old data until' \(reserve.logFile)")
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
