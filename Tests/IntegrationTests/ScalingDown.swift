// Several pods of a cluster are deleted at once, including the leader's.

import KubernetesTestServer
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Scaling down", .disabled(if: RealKubernetes.isUsed, "only the test API server can delay its watches"))
    struct ScalingDown {
        @Test(arguments: [false, true])
        func `the asynchronous replica takes over, although the signals precede the watch events`(readsFail: Bool)
            async throws
        {
            var options = InKubernetes.Lock.configmaps.options
            options.dynamic.append("synchronous_mode: true")
            try await TestCluster.withTestAPI(options) { cluster, api in
                let leader = try await cluster.waitForLeader()
                let standby = try await eventually("a synchronous standby") {
                    try await api.annotation("sync_standby", of: "configmaps", "\(cluster.scope)-sync")
                }
                let leaving = [leader, try cluster.member(standby)]
                let staying = try #require(try await cluster.replicas().first { $0.name != standby })
                try await leader.sql("CREATE TABLE t AS SELECT 1")

                api.holdWatches(node: 0)
                let deletion: JSON = ["deletionTimestamp": "2100-01-01T00:00:00Z", "deletionGracePeriodSeconds": 120]
                for member in leaving { try api.patch("pods", member.name, ["metadata": deletion]) }
                if readsFail { api.add(.refuse(status: 503)) }
                async let first: Void = leaving[0].stop()
                async let second: Void = leaving[1].stop()
                try await Task.sleep(for: .seconds(1))
                api.removeFaults()
                api.letWatchesGo(node: 0)
                _ = try await (first, second)

                try await eventually("\(staying.name) is the primary") {
                    try await staying.status(of: "/primary") == 200
                }
                #expect(try await staying.sql("TABLE t") == "1")
            }
        }

        @Test func `an agent that starts in a terminating pod exits without a signal`() async throws {
            try await TestCluster.withTestAPI(InKubernetes.Lock.configmaps.options) { cluster, api in
                _ = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await replica.stop()
                let deletion: JSON = ["deletionTimestamp": "2100-01-01T00:00:00Z", "deletionGracePeriodSeconds": 120]
                try api.patch("pods", replica.name, ["metadata": deletion])
                try replica.start()
                try await eventually("the agent has exited") { !replica.isAgentRunning }
                let log = try await Shell.check("cat \(replica.logFile)")
                #expect(log.contains("the pod is being deleted"))
            }
        }

        @Test func `PostgreSQL stops within a short grace period, although the API server hangs`() async throws {
            try await TestCluster.withTestAPI(InKubernetes.Lock.configmaps.options) { cluster, api in
                _ = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await replica.stop()
                try api.patch("pods", replica.name, ["spec": ["nodeName": "n1", "terminationGracePeriodSeconds": 10]])
                try replica.start()
                try await eventually("the replica is running") { try await replica.status(of: "/replica") == 200 }
                // The agent reads its own pod in a later cycle.
                try await steadily("it keeps running", for: .seconds(5)) { replica.isAgentRunning }

                await api.freeze(node: 0)
                async let exit: Void = replica.stop()
                try await eventually("PostgreSQL has stopped before the kubelet's SIGKILL", within: .seconds(10)) {
                    (try? await replica.sql("SELECT 1")) == nil
                }
                await api.thaw(node: 0)
                try await exit
            }
        }

        @Test func `the first member becomes the leader if all pods are deleted and only that one returns`()
            async throws
        {
            var options = InKubernetes.Lock.configmaps.options
            options.dynamic.append("synchronous_mode: quorum")
            try await TestCluster.withTestAPI(options) { cluster, api in
                let (first, last) = (cluster.members[0], cluster.members[2])
                func waitForVoters() async throws {
                    try await eventually("both replicas are voters") {
                        try await api.annotation("quorum", of: "configmaps", "\(cluster.scope)-sync") == "1"
                    }
                }
                try await waitForVoters()
                if try await cluster.waitForLeader() !== last {
                    try #require(try await last.control("switchover --force --candidate \(last.name)").succeeded)
                    try await eventually("\(last.name) has been promoted") {
                        try await last.sql("SELECT pg_is_in_recovery()") == "f"
                    }
                    try await waitForVoters()
                }
                try await last.sql("CREATE TABLE t AS SELECT 1")

                let deletion: JSON = ["deletionTimestamp": "2100-01-01T00:00:00Z", "deletionGracePeriodSeconds": 120]
                for member in cluster.members { try api.patch("pods", member.name, ["metadata": deletion]) }
                // The first member gets its signal well before the leader.
                async let firstExit: Void = first.stop()
                async let secondExit: Void = cluster.members[1].stop()
                try await Task.sleep(for: .seconds(3))
                _ = try await (last.stop(), firstExit, secondExit)

                try api.patch("pods", first.name, ["metadata": ["deletionTimestamp": .null]])
                try first.start()
                try await eventually("\(first.name) is the primary") { try await first.status(of: "/primary") == 200 }
                #expect(try await first.sql("TABLE t") == "1")
            }
        }
    }
}
