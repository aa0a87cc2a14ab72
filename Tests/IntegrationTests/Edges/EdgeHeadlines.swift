// The situations of docs/dev/status-messages.md on real servers, and the first response of patronictl during a DCS outage.

import Glibc
import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("Edges: headlines of real clusters", .serialized, .edge) struct EdgeHeadlines {
        @Test(arguments: RealSituation.chosen)
        func `top, ready, why, the page and a client agree`(_ situation: RealSituation) async throws {
            try await SharedStage.play(situation)
        }

        @Test func `a standby cluster's headlines`() async throws {
            let ours = try await Lab.shared.value.ours
            // A standby takes no fewer connections than its primary.
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {max_connections: 25}"]
            try await TestCluster.with(.embedded, members: [ours], options: options) { elsewhere in
                let stage = try await Stage.make(source: elsewhere.members[0])
                try await stage.cluster.run { _ in
                    for situation in RealSituation.standbyClusters { try await stage.play(situation) }
                    try stage.reopen()
                    try await elsewhere.members[0].killNode()
                    try await stage.play(RealSituation.forsakenStandbyCluster)
                }
                try await Janitor.release(stage.cluster.folder)
            }
        }

        @Test func `the headlines of members that run Patroni`() async throws {
            let stage = try await Stage.make(try await Lab.shared.value.realPatroni())
            try await stage.cluster.run { _ in
                for situation in RealSituation.patroni {
                    try await stage.tidyUp()
                    try await stage.play(situation)
                }
            }
            try await Janitor.release(stage.cluster.folder)
        }

        @Test func `without the store a replica's machine tells whether writes work`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamic = ["ttl: 40", "loop_wait: 2", "retry_timeout: 3"]
            try await TestCluster.with(.etcd3, members: [ours, ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                for replica in try await cluster.replicas() { try await cluster.waitForStreaming(replica) }
                let replica = try #require(try await cluster.replicas().first)
                cluster.etcd?.daemon.send(SIGSTOP)
                defer { cluster.etcd?.daemon.send(SIGCONT) }

                let whileLeading = try await replica.control("top").output
                #expect(
                    whileLeading.contains("Writes OK. Leader: \(leader.name).")
                        || whileLeading.contains("\(leader.name) is still accepting writes."), "\(whileLeading)")

                let names = cluster.members.map(\.name).sorted().joinedAsList("and")
                let truth = "Writes unavailable. The DCS is unreachable. Reads are available on \(names)."
                try await eventually("top says that writes don't work", within: .seconds(90)) {
                    try await replica.control("top").output.contains(truth) ? true : nil
                }
                let why = try await replica.control("why")
                #expect(why.succeeded && why.output.hasPrefix(truth), "\(why)")
                let ready = try await replica.control("ready")
                #expect(ready.status == 3 && ready.output.contains(truth), "\(ready)")

                cluster.etcd?.daemon.send(SIGCONT)
                try await cluster.becomeHealthy()
            }
        }
    }
}
