// What a cluster gives up when it becomes a standby cluster.
// Facts: HA-144.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A demoted cluster") struct DemotedCluster {
        private static let demotion = "demote-cluster --force --restore-command false"

        @Test func `archiving resumes after a promotion if the cluster still owns the stanza`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            try await TestCluster.with(.embedded, members: [try await Lab.shared.value.ours], options: options) {
                cluster in
                let member = try await cluster.waitForLeader()
                try #require(
                    try await member.control("backup setup --force --repo \(member.folder)/repository").succeeded)
                let time = try await member.sql("SELECT clock_timestamp() FROM pg_sleep(1)")
                try await member.sql("CREATE TABLE t ()")
                try #require(try await member.control(Self.demotion).succeeded)
                try #require(try await member.control("promote-cluster --force").succeeded)
                try await eventually("a backup", within: .seconds(120)) { try await member.control("backup").succeeded }
                try await eventually("the history files of the skipped timelines are archived", within: .seconds(120)) {
                    try await Shell.run("test -e \(member.folder)/repository/archive/*/*/00000002.history").succeeded
                }

                // A stray segment of a skipped timeline, as a drill can leave it, does not hide the earlier backup.
                try await UpgradeScenario.shell(
                    on: member,
                    """
                    cd repository/archive/*/*-1 && mkdir 0000000200000000 && file=$(ls 0000000100000000 | tail -n 1) &&
                    cp 0000000100000000/$file 0000000200000000/00000002${file#00000001}
                    """)
                let check = try await member.control("restore --check --to '\(time)'")
                #expect(check.succeeded, "\(check)")
            }
        }

        private func waitUntil(_ member: TestMember, confirmsDemotion: Bool) async throws {
            try await eventually("the confirmation is \(confirmsDemotion)", within: .seconds(30)) {
                try await member.sql("SELECT current_setting('patroni.standby_leader', true) IS DISTINCT FROM 'on'")
                    == (confirmsDemotion ? "f" : "t")
            }
        }

        @Test func `a cluster with a pending promotion no longer confirms its demotion`() async throws {
            try await TestCluster.with(.embedded, members: [try await Lab.shared.value.ours]) { cluster in
                let member = try await cluster.waitForLeader()
                try #require(try await member.control(Self.demotion).succeeded)
                try await waitUntil(member, confirmsDemotion: true)
                try #require(try await member.control("pause --wait").succeeded)
                let edit = try await member.control("edit-config --force -s standby_cluster=null")
                #expect("\(edit)".contains("WARNING: This change promotes"), "\(edit)")
                try await waitUntil(member, confirmsDemotion: false)
            }
        }

        @Test func `a standby leader does not confirm the demotion while it cannot reach the DCS`() async throws {
            try await TestCluster.with(.etcd3, members: [try await Lab.shared.value.ours]) { cluster in
                let member = try await cluster.waitForLeader()
                try #require(try await member.control(Self.demotion).succeeded)
                try await waitUntil(member, confirmsDemotion: true)
                cluster.etcd?.daemon.send(SIGSTOP)
                defer { cluster.etcd?.daemon.send(SIGCONT) }
                try await waitUntil(member, confirmsDemotion: false)
                cluster.etcd?.daemon.send(SIGCONT)
                try await waitUntil(member, confirmsDemotion: true)
            }
        }

        @Test func `a replica removes the failover slots that it can no longer synchronize`() async throws {
            var options = ClusterOptions()
            options.postgresPrograms = try await UpgradeScenario.programs(17)
            // With archiving, the primary keeps the leader lock.
            options.dynamicPostgres = [
                "parameters: {wal_level: logical, sync_replication_slots: 'on', hot_standby_feedback: 'on', "
                    + "archive_mode: 'on', archive_command: 'true'}"
            ]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                let slots = "SELECT count(*) FROM pg_replication_slots WHERE failover AND NOT temporary"
                try await leader.sql(
                    "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)")
                try await eventually("the slot is synchronized", within: .seconds(120)) {
                    try await leader.sql("SELECT pg_log_standby_snapshot(), txid_current()")
                    try await leader.sql("SELECT pg_logical_slot_get_changes('cdc', NULL, NULL)")
                    return try await replica.sql(slots) == "1"
                }
                try #require(try await leader.control(Self.demotion).succeeded)
                try await eventually("the copy is removed") { try await replica.sql(slots) == "0" }
                #expect(try await leader.sql(slots) == "1", "no other site has been promoted")
            }
        }
    }
}
