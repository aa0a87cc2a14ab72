// A real cluster in two sites, with `remote_only` in strict mode, settings by role and managed logical slots.
// Facts: NEXT-004, NEXT-014, NEXT-015, NEXT-020, NEXT-021, NEXT-049 to NEXT-053, NEXT-058, NEXT-060.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A cluster in two sites") struct AcrossSites {
        private static let placeholder = "__patroni_strict_sync_replica_placeholder__"
        private static let names = "SHOW synchronous_standby_names"
        private static let slots = "SHOW synchronized_standby_slots"
        private static let roleSettings =
            "SELECT current_setting('work_mem'), count(*) FROM pg_hba_file_rules WHERE auth_method = 'reject'"

        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamic += [
                "synchronous_mode: true", "synchronous_mode_strict: true", "synchronous_cross_site: remote_only",
                "manage_synchronized_standby_slots: true",
            ]
            let rules = "'host all all 127.0.0.1/32 md5', 'host replication all 127.0.0.1/32 md5'"
            options.dynamicPostgres += [
                "pg_hba: [\(rules)]", "pg_hba_replica: ['host all app all reject', \(rules)]",
                "parameters_replica: {work_mem: 7MB}",
            ]
            return options
        }

        private func wait(for query: String, on member: TestMember, toBe expected: String) async throws {
            try await eventually("\(query) on \(member.name) returns \(expected)") {
                try await member.sql(query) == expected ? true : nil
            }
        }

        private func waitForStandby(_ standby: TestMember, in cluster: TestCluster) async throws {
            try await eventually("/sync lists \(standby.name)") {
                try await cluster.key("sync").contains(#""\#(standby.name)","cross_site_mode":"remote_only""#)
                    ? true : nil
            }
        }

        @Test func `commits wait for the other site, and settings follow the role`() async throws {
            var options = Self.options
            options.postgresPrograms = try await UpgradeScenario.programs(17)
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.prepare(.etcd3, members: [ours, ours, ours], options: options)
            try await cluster.run { cluster in
                let (first, local, remote) = (cluster.members[0], cluster.members[1], cluster.members[2])
                try first.start(with: ["PATRONI_SITE": "dc1"])
                try await cluster.waitForLeader(within: .seconds(60))
                try local.start(with: ["PATRONI_SITE": "dc1"])
                try await cluster.waitForStreaming(local)
                try await wait(for: Self.names, on: first, toBe: Self.placeholder)
                #expect(try await first.sql("SELECT DISTINCT sync_state FROM pg_stat_replication") == "async")

                try remote.start(with: ["PATRONI_SITE": "dc2"])
                try await waitForStandby(remote, in: cluster)
                try await first.sql("CREATE TABLE rows AS SELECT 1")
                #expect(try await first.sql(Self.slots) == remote.name)
                #expect(try await remote.sql(Self.roleSettings) == "7MB|1")
                #expect(try await remote.report()["site"] == "dc2")

                let unknown = try await first.rest("POST", "/switchover", #"{"leader":"pg0","site":"dc9"}"#)
                #expect(unknown.status == 412 && unknown.body.contains("can not find members in site dc9"))
                #expect(try await !first.control("switchover --site dc2 --candidate pg2 --force").succeeded)
                _ = try await first.control("switchover --site dc2 --force")
                #expect(try await cluster.waitForLeader(otherThan: first) === remote)
                #expect(try await remote.sql(Self.roleSettings) == "4MB|0")
                try await wait(for: Self.roleSettings, on: first, toBe: "7MB|1")

                try await first.stop()
                try await waitForStandby(local, in: cluster)
                _ = try await remote.control("edit-config --force -s manage_synchronized_standby_slots=false")
                try await wait(for: Self.slots, on: remote, toBe: "")

                // The last standby stays in /sync, so that it can be promoted when it returns.
                try await local.killNode()
                try await eventually("the standby has disconnected") {
                    try await remote.sql("SELECT count(*) FROM pg_stat_replication") == "0" ? true : nil
                }
                try await steadily("\(local.name) stays listed", for: .seconds(5)) {
                    try await cluster.key("sync").contains(local.name)
                }
                #expect(try await remote.sql(Self.names) == local.name)
            }
            try await Janitor.release(cluster.folder)
        }

        @Test func `strict mode keeps its commits when leadership passes to Patroni and back`() async throws {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            options.dynamic += [
                "synchronous_mode: true", "synchronous_mode_strict: true", "synchronous_cross_site: prefer_remote",
            ]
            options.sections = ["site: dc1"]
            try await TestCluster.with(.etcd3, members: [lab.ours, try await lab.realPatroni()], options: options) {
                cluster in
                let (ours, theirs) = (cluster.members[0], cluster.members[1])
                for command in ["ready", "top"] {
                    #expect(try await ours.control(command).output.contains("pg1 reports no site"))
                }
                for (old, new) in [(ours, theirs), (theirs, ours)] {
                    try await eventually("\(new.name) is synchronous") {
                        try await new.status(of: "/sync") == 200 ? true : nil
                    }
                    try await old.sql("CREATE TABLE \(old.name) AS SELECT 1")
                    try await old.stop()
                    #expect(try await cluster.waitForLeader(otherThan: old) === new)
                    #expect(try await new.sql("TABLE \(old.name)") == "1")
                    #expect(
                        try await (new === ours ? [old.name, Self.placeholder] : ["*"]).contains(new.sql(Self.names)))
                    try await cluster.becomeHealthy()
                }
            }
        }
    }
}
