// A restore test that an operator has started fails for a reason other than a damaged backup.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A manual restore test") struct ManualRestoreTest {
        @Test func `why reports a failure until a test succeeds`() async throws {
            try await TestCluster.with(.etcd3, members: [try await Lab.shared.value.ours]) { cluster in
                let member = try await cluster.waitForLeader()
                try #require(
                    try await member.control("backup setup --force --repo \(member.folder)/repository").succeeded)
                // A backup makes the leader read the result without waiting for its next periodic check.
                func isFailureReported() async throws -> Bool {
                    try #require(try await member.control("backup").succeeded)
                    return try await member.control("why").output.contains("The last restore test failed")
                }
                let obstacle = "\(member.dataDirectory).verify"
                try await Shell.check("mkdir \(obstacle) && touch \(obstacle)/unrelated")
                #expect(try await !member.control("restore --verify").succeeded)
                #expect(try await isFailureReported())

                try await Shell.check("rm -r \(obstacle)")
                #expect(try await member.control("restore --verify").succeeded)
                #expect(try await !isFailureReported())
            }
        }
    }
}
