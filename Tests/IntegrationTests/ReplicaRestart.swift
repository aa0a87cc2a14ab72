// An operator's restart of a replica, which must not change its upstream server.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite(.serialized) struct ReplicaRestart {
        @Test func `a replica keeps an upstream server that its agent has never seen as the leader`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours]) { cluster in
                let (primary, replica) = (cluster.members[0], cluster.members[1])
                _ = try await primary.control("pause --wait")
                try await replica.stop()
                try await primary.stop()
                try await eventually("the leader lock is free") { try await cluster.key("leader").isEmpty ? true : nil }
                try replica.start()
                try await eventually("the agent reports the replica") {
                    try await replica.status(of: "/replica") == 200 ? true : nil
                }
                let postmaster = await replica.postmasterPID()

                #expect(try await replica.rest("POST", "/restart").status == 200)

                #expect(await replica.postmasterPID() != postmaster)
                try await primary.sql("CREATE TABLE after_restart AS SELECT 1")
                try await eventually("the replica has the table") { try await replica.sql("TABLE after_restart") }
            }
        }
    }
}
