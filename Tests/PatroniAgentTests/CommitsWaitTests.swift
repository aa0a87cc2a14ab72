// `synchronous_standby_names` on a real server: they count once commits wait for them.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniPostgres

@Suite(.fewAtATime) struct CommitsWaitTests {
    private let time = SystemClock()

    private func soon(_ seconds: Double = 60) -> Moment { time.now + .seconds(seconds * Patience.stretch) }

    /// As the agent does: what has not been seen in time is asked for again.
    private func set(_ names: String?, on database: LocalDatabase) async -> Bool {
        let end = soon()
        while time.now < end {
            if (try? await database.server.synchronousCommit.setSynchronousNames(.managedByAgent(names), by: soon()))
                != nil
            {
                return true
            }
        }
        return false
    }

    @Test func `a primary's commits are seen to wait, and a standby's checkpointer to read`() async throws {
        let lab = try await OwnPostgres()
        let database = lab.database
        do {
            try await database.server.postmaster.start(.primary, timeout: .seconds(60))
            let client = try await SQLConnection.open(lab.settings.localConnection(.patroni), by: soon())
            #expect(await set("gone", on: database))
            #expect(await database.synchronous.commitWaitVerifiedPID != nil)
            let commit = "SELECT pg_logical_emit_message(true, '', '')"
            await #expect(throws: SQLError.self, "nobody is there to confirm it") {
                try await client.query(commit, by: time.now + .seconds(1))
            }
            #expect(await set(nil, on: database))
            #expect(await database.synchronous.commitWaitVerifiedPID == nil)
            let other = try await SQLConnection.open(lab.settings.localConnection(.patroni), by: soon())
            _ = try await other.query(commit, by: soon())
            try await database.server.postmaster.stop(.fast, by: nil)
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            let standby = try await SQLConnection.open(lab.settings.localConnection(.patroni), by: soon())
            try await standby.execute("ALTER SYSTEM SET synchronous_standby_names = ''", by: soon())
            await #expect(throws: JobFailure.self, "ALTER SYSTEM overrides the agent's value") {
                try await database.server.synchronousCommit.setSynchronousNames(.managedByAgent("*"), by: soon())
            }
            try await standby.execute("ALTER SYSTEM RESET synchronous_standby_names", by: soon())
            #expect(await set("ANY 1 (beta,gamma)", on: database))
        } catch { Issue.record("\(error)") }
        await lab.remove()
    }
}
