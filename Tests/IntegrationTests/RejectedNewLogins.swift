// During a password rotation, the agent has only the sessions that it has opened before.

import PatroniClusterModel
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Rejected new logins") struct RejectedNewLogins {
        @Test func `the leader still publishes its first synchronous standby`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours]) { cluster in
                let leader = try await cluster.waitForLeader()
                try await leader.sql("ALTER ROLE CURRENT_USER NOLOGIN")
                try #require(try await leader.control("edit-config --force -s synchronous_mode=quorum").succeeded)
                try await eventually("/sync lists the standby") {
                    !SyncState(stored: try await cluster.key("sync"), version: nil).standbys.isEmpty
                }
            }
        }
    }
}
