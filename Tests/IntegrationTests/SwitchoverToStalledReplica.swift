// A switchover to a replica whose WAL receiver stalls, and the callbacks of routine operations.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A switchover to a stalled replica") struct SwitchoverToStalledReplica {
        /// The expected callbacks are those of Patroni 4.1.5.
        @Test func `the switchover is cancelled, succeeds later, and runs Patroni's callbacks`() async throws {
            var options = ClusterOptions()
            let command = #"'sh -c "echo $0 $1 >> $CALLBACK_LOG"'"#
            let actions = ["on_start", "on_stop", "on_restart", "on_reload", "on_role_change"]
            options.postgres = ["callbacks: {\(actions.map { "\($0): \(command)" }.joined(separator: ", "))}"]
            let lab = try await Lab.shared.value
            let cluster = try await TestCluster.prepare(.etcd3, members: [lab.ours, lab.ours], options: options)
            try await cluster.run { cluster in
                let (primary, replica) = (cluster.members[0], cluster.members[1])
                for member in cluster.members {
                    try member.start(with: ["CALLBACK_LOG": "\(member.folder)/callbacks"])
                    try await cluster.waitForLeader()
                }
                try await cluster.waitForStreaming(replica)
                try await expectCallbacks(["on_start primary"], on: primary)
                try await expectCallbacks(["on_start replica"], on: replica)

                _ = try await primary.control("edit-config --force -p work_mem=5MB")
                for (member, role) in [(primary, "primary"), (replica, "replica")] {
                    try await expectCallbacks(["on_reload \(role)"], on: member)
                }
                _ = try await primary.control("reinit \(cluster.scope) \(replica.name) --force --wait")
                try await cluster.waitForStreaming(replica)
                try await expectCallbacks(["on_stop replica", "on_start replica"], on: replica)

                let receiver = try await replica.sql("SELECT pid FROM pg_stat_wal_receiver")
                try await Shell.check("kill -STOP \(receiver)")
                try await primary.sql("CREATE TABLE paid AS SELECT generate_series(1, 1000)")
                let switchover = "switchover --candidate \(replica.name) --force"
                let cancelled = try await primary.control(switchover)
                try await Shell.check("kill -CONT \(receiver)")
                #expect(cancelled.output.contains("Switchover cancelled, because it could lose commits"))
                #expect(await primary.isWritable)

                #expect(try await primary.control(switchover).output.contains("Successfully switched over"))
                #expect(try await replica.sql("SELECT count(*) FROM paid") == "1000")
                try await expectCallbacks(["on_stop demoted", "on_role_change replica"], on: primary)
                try await expectCallbacks(["on_role_change primary"], on: replica)
            }
        }

        /// Waits until exactly these callbacks have run since the previous call.
        private func expectCallbacks(_ expected: [String], on member: TestMember) async throws {
            let log = "\(member.folder)/callbacks"
            try await eventually("\(member.name) has run \(expected)", within: .seconds(60)) {
                let lines = try await Shell.run("cat \(log)").output.split(separator: "\n").map(String.init)
                return lines == expected ? true : nil
            }
            try await Shell.check(": > \(log)")
        }
    }
}
