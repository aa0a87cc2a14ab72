// After an upgrade or an edited file a member looks for its cluster in the wrong place: it must not become a second primary.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Where the cluster lives") struct WhereTheClusterLives {
        @Test func `a primary whose configuration names another place is none there, and says where its cluster is`()
            async throws
        {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            let cluster = try await TestCluster.start(.embedded, members: [lab.ours], options: options)
            let member = cluster.members[0]
            try await cluster.run { cluster in
                try await member.sql("CREATE TABLE rows (t text)")
                // PostgreSQL goes on without its agent, as after a package's upgrade.
                try await member.killAgent()
                options.sections = ["citus: {group: 0, database: postgres}"]
                try await cluster.writeFiles(of: member, options)
                try member.start()
                let wanted = ["under /service/batman/,", "under /service/batman/0/", "remove citus.group"]
                try await eventually("both places are named") {
                    let log = await member.agent?.log ?? ""
                    return wanted.allSatisfy(log.contains) ? true : nil
                }
                try await eventually("no writes are taken") { await member.isWritable ? nil : true }
                try await steadily("it stays so", for: .seconds(3)) { await !member.isWritable }
                try await member.stop()

                options.sections = []
                try await cluster.writeFiles(of: member, options)
                try member.start()
                #expect(try await cluster.waitForLeader() === member)
                #expect(try await member.sql("SELECT count(*) FROM rows") == "0")
            }
            try await Janitor.release(cluster.folder)
        }
    }
}
