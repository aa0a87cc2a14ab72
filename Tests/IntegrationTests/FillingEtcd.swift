// An external etcd without compaction approaches its quota.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A filling etcd") struct FillingEtcd {
        @Test func `why and preflight warn until etcd is compacted`() async throws {
            try await TestCluster.with(.etcd3, members: [try await Lab.shared.value.ours]) { cluster in
                let (leader, etcd) = (try await cluster.waitForLeader(), try #require(cluster.etcd))
                let daemon = try await etcd.restart(adding: ["--quota-backend-bytes=\(8 << 20)"])
                try await eventually("why finds no problem") {
                    try await leader.control("why").output.contains("No action needed")
                }

                for _ in 1...30 { try await etcd.put("/other", String(repeating: "x", count: 100_000)) }
                try await eventually("why warns") {
                    try await leader.control("why").output.contains("never been compacted")
                }
                #expect(try await leader.preflight().output.contains("--auto-compaction-retention"))

                _ = try await etcd.etcdctl("compact 2")
                try await eventually("the warning ends") {
                    try await leader.control("why").output.contains("No action needed")
                }

                for _ in 1...100 where (try? await etcd.put("/other", String(repeating: "x", count: 100_000))) == nil {
                    break
                }
                _ = try await leader.sql("CREATE TABLE advances_the_lsn ()")
                try await eventually("what-if refuses") {
                    try await leader.control("what-if \(leader.name) dies").errors.contains("space exceeded")
                }
                try await leader.stop()
                try await daemon.end()
            }
        }
    }
}
