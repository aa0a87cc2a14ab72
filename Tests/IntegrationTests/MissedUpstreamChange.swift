// A WAL receiver that PostgreSQL does not restart after a change of primary_conninfo.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A missed upstream change") struct MissedUpstreamChange {
        @Test func `the agent disconnects the replica from its former upstream server`() async throws {
            try await TestCluster.with(.etcd3, options: ClusterOptions()) { cluster in
                try await cluster.becomeHealthy()
                let (leader, replicas) = (try await cluster.waitForLeader(), try await cluster.replicas())
                try #require(replicas.count == 2)
                let (replica, relay) = (replicas[0], replicas[1])
                // Only the startup process restarts the receiver.
                let startup = try await replica.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
                try await Shell.check("kill -STOP \(startup)")
                try await Shell.check(
                    "printf '\\ntags: {replicatefrom: \(relay.name)}\\n' >> \(replica.configurationFile)")
                _ = try await replica.rest("POST", "/reload", "{}")
                let query = "SELECT count(*) FROM pg_stat_replication WHERE application_name = '\(replica.name)'"
                try await eventually("the old connection is closed", within: .seconds(40)) {
                    try await leader.sql(query) == "0" ? true : nil
                }
                try await Shell.check("kill -CONT \(startup)")
                try await eventually("the replica has reconnected", within: .seconds(60)) {
                    try await relay.sql(query) == "1" ? true : nil
                }
                #expect(await replica.logged("restarting the WAL receiver, because it is still connected"))
            }
        }
    }
}
