// A primary that keeps running without its agent, and is replaced by a manual failover.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    /// This covers the rewind in the two scenarios that `scripts/conformance-differences.tsv` lists.
    @Suite("Edges: a primary without an agent", .edge) struct EdgeUnmanagedPrimary {
        @Test func `a replaced primary that has kept committing is stopped and rewound by its agent`() async throws {
            var options = ClusterOptions()
            options.dynamic.append("synchronous_mode: true")
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                let (old, new) = (cluster.members[0], cluster.members[1])
                try await eventually("the replica is synchronous") {
                    try await cluster.view().contains { $0.role == "sync_standby" } ? true : nil
                }
                try await old.sql("CREATE TABLE writes AS SELECT 'shared' AS origin")
                #expect(try await old.control("pause --wait").succeeded)
                try await old.stop()
                try await eventually("the leader lock has expired", within: .seconds(60)) {
                    try await cluster.key("leader").isEmpty ? true : nil
                }
                #expect(try await new.control("resume --force").succeeded)
                #expect(await old.isWritable)

                _ = try await new.control("failover --candidate \(new.name) --force")
                try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                try await old.sql("SET synchronous_commit = local; INSERT INTO writes VALUES ('old')")
                try await new.sql("INSERT INTO writes VALUES ('new')")

                try old.start()
                try await cluster.waitForStreaming(old, within: .seconds(90))
                try await eventually("the former primary has exactly the leader's rows") {
                    try await old.sql("SELECT string_agg(origin, ' ' ORDER BY origin) FROM writes") == "new shared"
                        ? true : nil
                }
                #expect(await old.logged("pg_rewind exit code=0"))
            }
        }
    }
}
