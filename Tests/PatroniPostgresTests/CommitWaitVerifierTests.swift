// The verification that commits will wait for a standby, on a real replica without a free connection.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct CommitWaitVerifierTests {
    @Test func `a replica is verified although clients have taken all its connections`() async throws {
        let (primary, replica) = (try TestMember("primary"), try TestMember("replica"))
        try await withMembers(primary, replica) {
            try await primary.bootstrap()
            try await replica.clone(from: primary)
            try await replica.startFollowing(primary)
            try await replica.catchUp(with: primary)
            let database = try await replica.database()
            _ = await database.server.monitor.observe(leaderTimeline: nil, by: soon())
            try await database.server.replication.follow(.nobody, restart: false)
            var clients: [SQLConnection] = []
            while let client = try? await SQLConnection.open(replica.superuser, by: soon()) { clients.append(client) }
            try #require(!clients.isEmpty)

            try await eventually("the verification", within: .seconds(20)) {
                (try? await database.server.synchronousCommit.setSynchronousNames(.managedByAgent("other"), by: soon()))
                    != nil
            }
            for client in clients { await client.close() }
            try await replica.promote()
            let writer = try await SQLConnection.openAsApplication(replica.superuser, by: soon())
            let commit = Task { try await writer.execute("CREATE TABLE t ()", by: soon()) }
            defer { commit.cancel() }
            try await eventually("the commit waits for a standby") {
                try await replica.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1"
            }
        }
    }
}
