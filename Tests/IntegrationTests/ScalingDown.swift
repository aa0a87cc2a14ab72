// Several pods of a cluster are deleted at once, including the leader's.

import KubernetesTestServer
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Scaling down", .disabled(if: RealKubernetes.isUsed, "only the test API server can delay its watches"))
    struct ScalingDown {
        @Test func `the asynchronous replica takes over, although the signals precede the watch events`() async throws {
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
                async let first: Void = leaving[0].stop()
                async let second: Void = leaving[1].stop()
                try await Task.sleep(for: .seconds(1))
                api.letWatchesGo(node: 0)
                _ = try await (first, second)

                try await eventually("\(staying.name) is the primary") {
                    try await staying.status(of: "/primary") == 200
                }
                #expect(try await staying.sql("TABLE t") == "1")
            }
        }
    }
}
