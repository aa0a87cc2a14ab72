// Timeline IDs and a WAL archive that pg_receivewal writes, which gets no history file for a skipped ID.

import Glibc
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: streamed archives", .serialized, .edge) struct EdgeStreamedArchive {
        /// Starts pg_receivewal, and waits until it has reported a position.
        private func startArchiver(from member: TestMember) async throws -> Daemon {
            let (lab, archive) = (member.lab, "\(member.folder)/archive")
            try await Shell.check("install -d -o \(lab.user ?? "$(id -un)") \(archive)")
            let command = [
                "\(lab.postgresPrograms)/pg_receivewal", "--synchronous", "-D", archive, "-d",
                "host=127.0.0.1 port=\(member.postgresPort) user=replicator password=secret-r",
            ]
            let daemon = try Daemon("pg_receivewal", command: lab.asUser + command, logFile: "\(archive).log")
            try await eventually("pg_receivewal streams") {
                let query = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn IS NULL AND write_lsn IS NOT NULL"
                return try await member.sql(query) == "1" ? true : nil
            }
            return daemon
        }

        @Test(arguments: [
            ("archive_mode: 'off'", false, 12), ("archive_mode: 'off'", true, 2),
            ("archive_mode: 'on', archive_command: 'cp %p ../%f'", true, 2),
            ("archive_mode: 'on', archive_command: 'cp %p ../%f'", false, 12),
        ])
        func `a standby cluster skips IDs unless its archive is streamed`(
            parameters: String, isStreamed: Bool, timeline: Int
        ) async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours]) { first in
                var options = ClusterOptions()
                (options.scope, options.prefix, options.etcd) = ("robin", "robin", first.etcd)
                options.dynamic.append("standby_cluster: {host: 127.0.0.1, port: \(first.members[0].postgresPort)}")
                options.dynamicPostgres = ["parameters: {\(parameters)}"]
                let second = try await TestCluster.prepare(.etcd3, members: [ours], options: options)
                try await second.run { second in
                    let member = second.members[0]
                    try member.start()
                    try await eventually("the standby leader streams", within: .seconds(60)) {
                        try await second.view().contains { $0.role == "standby_leader" && $0.state == "streaming" }
                            ? true : nil
                    }
                    let archiver = isStreamed ? try await startArchiver(from: member) : nil
                    #expect(try await member.control("promote-cluster --force").succeeded)
                    try await second.waitForLeader()
                    #expect(try await member.timeline() == timeline)
                    try await archiver?.end(SIGKILL)
                }
                try await Janitor.release(second.folder)
            }
        }

        @Test(arguments: [true, false])
        func `a standby cluster skips IDs even if its leader fails before the promotion`(returns: Bool) async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours]) { first in
                var options = ClusterOptions()
                (options.scope, options.prefix, options.etcd) = ("robin", "robin", first.etcd)
                options.dynamic.append("standby_cluster: {host: 127.0.0.1, port: \(first.members[0].postgresPort)}")
                let second = try await TestCluster.prepare(.etcd3, members: [ours, ours], options: options)
                try await second.run { second in
                    let (leader, replica) = (second.members[0], second.members[1])
                    try leader.start()
                    try await eventually("a standby leader") { try await leader.status(of: "/standby-leader") == 200 }
                    try replica.start()
                    try await eventually("the replica streams", within: .seconds(60)) {
                        try await second.view().contains { $0.name == replica.name && $0.state == "streaming" }
                    }
                    try await leader.killNode()
                    #expect(try await replica.control("edit-config -s standby_cluster=null --force").succeeded)
                    if returns { try leader.start() }
                    let primary = try await second.waitForLeader()
                    #expect(primary.name == (returns ? leader : replica).name)
                    #expect(try await primary.timeline() == 12)

                    guard returns else { return }
                    try await second.waitForStreaming(replica)
                    #expect(try await leader.control("switchover --candidate \(replica.name) --force").succeeded)
                    #expect(try await second.waitForLeader(otherThan: leader).timeline() == 13)
                }
                try await Janitor.release(second.folder)
            }
        }

        @Test func `a gap is reported until the operator confirms the repair`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours]) { cluster in
                let (first, second) = (cluster.members[0], cluster.members[1])
                let etcd = try #require(cluster.etcd)
                try await Shell.check(
                    "ETCDCTL_API=3 etcdctl --endpoints 127.0.0.1:\(etcd.port) put /service/\(cluster.scope)/timeline 2")
                #expect(try await first.control("switchover --candidate \(second.name) --force").succeeded)
                try await cluster.waitForLeader(otherThan: first)
                try await cluster.waitForStreaming(first)
                #expect(
                    try await !second.control("why").output.contains("00000002.history"), "a replica is not an archiver"
                )

                let archiver = try await startArchiver(from: second)
                try await eventually("why names the missing file") {
                    try await second.control("why").output.contains("00000002.history") ? true : nil
                }
                let edit = try await second.control("edit-config --force -p patroni.archived_timeline_gap=2")
                #expect(edit.succeeded)
                try await eventually("the problem has ended") {
                    try await second.control("why").output.contains("00000002.history") ? nil : true
                }
                try await archiver.end(SIGKILL)
            }
        }
    }
}
