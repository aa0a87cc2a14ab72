// Real rolling restarts of a cluster in strict synchronous mode, while a client is writing.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A rolling restart under writes") struct RollingRestartUnderWrites {
        @Test func `a limit is raised with a switchover and lowered without one`() async throws {
            var options = ClusterOptions()
            options.dynamic += ["synchronous_mode: true", "synchronous_mode_strict: true"]
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let writer = RowWriter(cluster)
                try await writer.start()
                do {
                    let first = try await cluster.waitForLeader()
                    let second = try await apply(maxConnections: 120, to: cluster)
                    #expect(second !== first)
                    let third = try await apply(maxConnections: 80, to: cluster)
                    #expect(third === second)
                    let count = await writer.acknowledged.count
                    try await eventually("writes continue") { await writer.hasWritten(after: count) ? true : nil }
                    #expect(try await writer.lost(on: third) == [])
                } catch {
                    await writer.stop()
                    throw error
                }
                await writer.stop()
            }
        }

        /// Starts the restart right after the change, when the agents might not have applied it. Returns the leader.
        private func apply(maxConnections: Int, to cluster: TestCluster) async throws -> TestMember {
            let control = "\(cluster.lab.ours.control) -c \(cluster.members[0].configurationFile)"
            let result = try await Shell.run(
                """
                \(control) edit-config --force -p max_connections=\(maxConnections) &&
                \(control) restart batman --rolling --pending --force
                """, seconds: 400)
            try #require(result.succeeded, "\(result)")
            for member in cluster.members {
                #expect(try await member.sql("SHOW max_connections") == String(maxConnections))
            }
            return try await cluster.waitForLeader()
        }
    }
}
