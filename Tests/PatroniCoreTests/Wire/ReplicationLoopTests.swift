// Members whose replicatefrom tags form a loop replicate from the leader.

import PatroniSupport
import Testing

@testable import PatroniClusterModel

@Suite struct ReplicationLoopTests {
    private func cluster(_ upstreams: [MemberName: String]) -> Cluster {
        var cluster = Cluster.healthy
        cluster.members.append(.replica("delta"))
        for (name, upstream) in upstreams {
            cluster.change(name) { $0 = $0.tagged("replicatefrom", .string(upstream)) }
        }
        return cluster
    }

    @Test func `the members of a loop ignore their tags, and a member behind the loop does not`() throws {
        let looped = cluster(["beta": "gamma", "gamma": "beta", "delta": "gamma"])
        #expect(looped.membersInReplicationLoops == ["beta", "gamma"])
        #expect(looped.members.map(looped.cascadingUpstream) == [nil, nil, nil, "gamma"])
    }

    @Test func `a chain through the leader is not a loop`() {
        #expect(cluster(["alpha": "gamma", "beta": "alpha", "gamma": "beta"]).membersInReplicationLoops.isEmpty)
    }
}
