// Major upgrades of whole clusters under writes, with members that are killed, absent, or short of disk space.

import PatroniClusterModel
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Major upgrades", .edge, .serialized) struct EdgeUpgrade {
        @Test func `the stanza is upgraded and a full backup follows`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            try await UpgradeScenario.with(from: 13, to: 15, members: 2, options: options) { scenario in
                let primary = scenario.cluster.members[0]
                let setup = try await primary.control("backup setup --force --repo \(primary.folder)/repository")
                try #require(setup.succeeded, "\(setup)")
                let result = try await scenario.upgrade()
                try #require(result.succeeded, "\(result)")
                let list = try await eventually("a new backup", within: .seconds(120)) { () -> String? in
                    let list = try await primary.control("backup list -f tsv").output
                    return list.hasSuffix("\tok\n") && list.contains("previous major version") ? list : nil
                }
                #expect(list.split(separator: "\n").dropFirst().allSatisfy { $0.contains("\tfull\t") })
            }
        }

        @Test(arguments: [[13, 15], [15, 17], [15, 18]])
        func `no acknowledged row is lost`(_ versions: [Int]) async throws {
            try await UpgradeScenario.with(from: versions[0], to: versions[1]) { scenario in
                let check = try await scenario.upgrade("--check")
                #expect(check.succeeded && check.output.contains("Ready to upgrade"), "\(check)")
                #expect(try await scenario.cluster.key("upgrade") == "")
                let result = try await scenario.upgrade()
                #expect(result.succeeded && result.output.contains("Write downtime: "), "\(result)")
                try await scenario.expectAllRows(on: versions[1])
                // The new binaries are found again, although the configuration names the old ones.
                try await scenario.cluster.waitForLeader().stop()
                try await scenario.cluster.becomeHealthy()
            }
        }

        /// Some pairs of minor releases pass `pg_upgrade --check` and then fail to restore the schema.
        @Test func `from 17 to 18 the upgrade succeeds, or is refused before writes stop`() async throws {
            try await UpgradeScenario.with(from: 17, to: 18, members: 2) { scenario in
                let isPossible = try await scenario.upgrade("--check").succeeded
                let result = try await scenario.upgrade()
                #expect(result.succeeded == isPossible, "\(result)")
                #expect(result.output.contains("Write downtime: ") == isPossible, "\(result)")
                try await scenario.expectAllRows(on: isPossible ? 18 : 17)
            }
        }

        @Test(arguments: [MajorUpgrade.Step.prepare, .stopOldPrimary, .runPgUpgrade, .activateNewDatabase, .analyze])
        func `the agent is killed at this step, and goes on`(_ step: MajorUpgrade.Step) async throws {
            try await UpgradeScenario.with { scenario in
                let leader = try await scenario.cluster.waitForLeader()
                async let result = scenario.upgrade()
                // A short step can pass between two reads of the DCS.
                let steps = MajorUpgrade.Step.allCases.drop { $0 != step }
                try await eventually("step \(step)", within: .seconds(240), every: .milliseconds(20)) {
                    let plan = MajorUpgrade(stored: try await scenario.cluster.key("upgrade"))
                    return plan.map { steps.contains($0.step) } == true ? true : nil
                }
                try await leader.killAgent()
                try leader.start()
                _ = try await result
                try await scenario.expectAllRows(on: 17)
            }
        }

        @Test func `a machine dies while pg_upgrade runs, and another member does it`() async throws {
            try await UpgradeScenario.with { scenario in
                let leader = try await scenario.cluster.waitForLeader()
                async let result = scenario.upgrade()
                try await scenario.wait(for: .runPgUpgrade)
                try await leader.killNode()
                try await scenario.cluster.waitForLeader(otherThan: leader, within: .seconds(120))
                _ = try await result
                try leader.start()
                try await scenario.expectAllRows(on: 17)
            }
        }

        @Test func `a member that was away copies the new primary`() async throws {
            try await UpgradeScenario.with { scenario in
                let other = scenario.cluster.members[2]
                async let result = scenario.upgrade()
                try await scenario.wait(for: .prepare)
                try await other.killNode()
                #expect(try await result.succeeded)
                try other.start()
                try await scenario.expectAllRows(on: 17)
            }
        }

        @Test func `after an abort the old version accepts writes when the downtime is reported`() async throws {
            try await UpgradeScenario.with { scenario in
                async let watched = scenario.upgrade()
                try await scenario.wait(for: .runPgUpgrade)
                let abort = try await scenario.cluster.members[1].control("upgrade --abort batman")
                #expect(abort.succeeded, "\(abort)")
                let result = try await watched
                #expect(await scenario.cluster.members[0].isWritable)
                #expect(!result.succeeded && result.output.contains("Write downtime: "), "\(result)")
                try await scenario.expectAllRows(on: 15)
                let log = try await Shell.check("cat \(scenario.cluster.members[0].logFile)")
                #expect(
                    !log.contains("found a running PostgreSQL server"), "the agent has adopted a server of pg_upgrade")
                #expect(try await scenario.leftovers(on: scenario.cluster.members[0]) == [])
            }
        }

        @Test func `a step that fails after the commit point is reported, and continues once corrected`() async throws {
            try await UpgradeScenario.with(members: 2) { scenario in
                let (leader, replica) = (scenario.cluster.members[0], scenario.cluster.members[1])
                async let watched = scenario.upgrade()
                try await scenario.wait(for: .runPgUpgrade)
                // This file is written between the two renames.
                try await UpgradeScenario.shell(on: leader, "mkdir data.bin_dir")
                let result = try await watched
                #expect(!result.succeeded && result.output.contains("data.bin_dir"), "\(result)")
                let why = try await replica.control("why")
                #expect(why.output.contains("is stalled") && why.output.contains("data.bin_dir"), "\(why)")
                #expect(try await UpgradeScenario.shell(on: replica, "cat data/PG_VERSION") == "15")
                try await UpgradeScenario.shell(on: leader, "rmdir data.bin_dir")
                try await scenario.expectAllRows(on: 17)
            }
        }

        @Test(arguments: StoreKind.shared.filter { $0 != .etcd3 } + [.embedded, .kubernetes])
        func `an upgrade, a restore and its undo work on every DCS`(_ store: StoreKind) async throws {
            try await UpgradeScenario.with(members: 2, store: store) { scenario in
                let result = try await scenario.upgrade()
                #expect(result.succeeded, "\(result)")
                try await scenario.expectAllRows(on: 17)
            }
            try await IntegrationTests.RestoreUnderWrites().run(on: store)
        }

        @Test func `after a switchover during the preparation, the new leader performs the upgrade`() async throws {
            try await UpgradeScenario.with(members: 2) { scenario in
                let leader = scenario.cluster.members[0]
                async let watched = scenario.upgrade()
                try await scenario.wait(for: .prepare)
                _ = try await leader.control("switchover --leader pg0 --candidate pg1 --force")
                #expect(try await watched.succeeded)
                try await scenario.expectAllRows(on: 17)
                #expect(try await scenario.cluster.waitForLeader() !== leader)
            }
        }

        @Test func `a replica without space keeps its data until another copy exists`() async throws {
            try await UpgradeScenario.with { scenario in
                let (first, second) = (scenario.cluster.members[1], scenario.cluster.members[2])
                // A sparse file makes the data larger than the free space.
                let inflate = "truncate -s $(df --output=size -B1 . | tail -n 1) data/base/1/999999"
                for member in [first, second] { try await UpgradeScenario.shell(on: member, inflate) }
                let warning = try await scenario.upgrade("--check")
                #expect(warning.succeeded && warning.output.contains("no replica has enough disk space"), "\(warning)")
                let refusal = try await scenario.upgrade("--force --copy-replicas")
                #expect(!refusal.succeeded && refusal.output.contains("--manual-reinit"), "\(refusal)")
                #expect(try await scenario.upgrade("--force --copy-replicas --manual-reinit").succeeded)
                for member in [first, second] {
                    try await eventually("\(member.name) waits") {
                        try await member.rest("GET", "/why").body.contains("while keeping the old data") ? true : nil
                    }
                    try await UpgradeScenario.shell(on: member, "test -e data/base/1/999999")
                }
                #expect(try await first.control("reinit batman \(first.name) --force").succeeded)
                try await scenario.expectAllRows(on: 17)
            }
        }

        @Test func `a returning member keeps and reports the commits that only it has`() async throws {
            var options = ClusterOptions()
            options.dynamic = ["ttl: 20", "loop_wait: 2", "retry_timeout: 3", "maximum_lag_on_failover: 1000000000"]
            try await UpgradeScenario.with(members: 2, options: options) { scenario in
                let (old, new) = (scenario.cluster.members[0], scenario.cluster.members[1])
                await scenario.writer.stop()
                try await old.sql("CREATE TABLE orders (id int)")
                try await eventually("the table is replicated") { try await new.sql("TABLE orders") }
                try await new.stop()
                try await old.sql("INSERT INTO orders VALUES (1)")
                try await old.killNode()
                try new.start()
                try await scenario.cluster.waitForLeader(otherThan: old, within: .seconds(90))
                try await eventually("the member key expires") {
                    try await scenario.cluster.view().count == 1 ? true : nil
                }
                #expect(try await scenario.upgrade().succeeded)
                try await scenario.cluster.becomeHealthy()
                let lost = try await new.control("lost")
                #expect(lost.output.contains("public.orders +1"), "\(lost)")
                #expect(try await scenario.leftovers(on: old) == ["data-old-15"])
            }
        }

        @Test(arguments: ["--copy-replicas", "--link-last-replica", "--link-last-replica, and the link fails"])
        func `tablespaces, a linked data directory and a separate config_dir are kept`(option: String) async throws {
            var options = ClusterOptions()
            options.dynamic.append("synchronous_mode: true")
            let configure: (TestCluster) async throws -> Void = { cluster in
                for member in cluster.members {
                    try await UpgradeScenario.shell(
                        on: member, "mkdir -m 700 'real data' space; ln -s 'real data' data")
                    try await UpgradeScenario.configure(member, "config_dir", "\(member.folder)/etc")
                }
                let mapping = "\(cluster.members[0].folder)/space=\(cluster.members[1].folder)/space"
                try await UpgradeScenario.configure(
                    cluster.members[1], "basebackup", "[{tablespace-mapping: \(mapping)}]")
            }
            try await UpgradeScenario.with(members: 2, options: options, configure: configure) { scenario in
                let (primary, replica) = (scenario.cluster.members[0], scenario.cluster.members[1])
                try await replica.stop()
                try await primary.sql("CREATE TABLESPACE space LOCATION '\(primary.folder)/space'")
                try await primary.sql("CREATE TABLE spaced TABLESPACE space AS SELECT 7 AS n")
                try await UpgradeScenario.shell(on: replica, "rm -r data/*")
                try await scenario.cluster.becomeHealthy()
                var programs = scenario.programs
                if option.hasSuffix("fails") {
                    // The last step of the linking fails, after the tablespace has been filled.
                    programs = "\(replica.folder)/bin"
                    try await UpgradeScenario.shell(
                        on: replica, "mkdir bin; ln -s \(scenario.programs)/* bin; ln -sf /bin/false bin/pg_receivewal")
                }
                let result = try await primary.control(
                    "upgrade 17 --bin-dir \(programs) --force \(option.prefix { $0 != "," })", seconds: 400)
                #expect(result.output.contains("pg_receivewal failed") == option.hasSuffix("fails"), "\(result)")
                #expect(result.succeeded, "\(result)")
                #expect(result.output.contains("pg1: linked") == (option == "--link-last-replica"), "\(result)")
                try await scenario.expectAllRows(on: 17)
                for member in [primary, replica] {
                    #expect(try await member.sql("TABLE spaced") == "7")
                    #expect(try await UpgradeScenario.shell(on: member, "readlink data") == "real data")
                    try await eventually("only the new files are in the tablespace") {
                        try await UpgradeScenario.shell(on: member, "ls space | cut -c 1-6") == "PG_17_" ? true : nil
                    }
                }
            }
        }
    }
}
