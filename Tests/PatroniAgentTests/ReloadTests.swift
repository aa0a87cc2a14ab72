// Settings that others change past the agent, by ALTER SYSTEM and a reload of their own.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniPostgres

@Suite(.fewAtATime) struct ReloadTests {
    private let time = SystemClock()
    private var soon: Moment { time.now + .seconds(100) }

    @Test func `a restart that others have made necessary shows until it is over or taken back`() async throws {
        let lab = try await OwnPostgres()
        let database = lab.database
        func pending() async -> JSONObject {
            await database.server.monitor.observe(leaderTimeline: nil, by: soon).parametersPendingRestart
        }
        func tell(_ statement: String) async throws {
            let connection = try await SQLConnection.open(lab.settings.localConnection(.patroni), by: soon)
            _ = try await connection.query(statement, by: soon)
            _ = try await connection.query("SELECT pg_reload_conf()", by: soon)
            await connection.close()
        }
        try await database.server.postmaster.start(.primary, timeout: .seconds(100))
        #expect(await pending().isEmpty)
        try await tell("ALTER SYSTEM SET max_files_per_process = 1234")
        try await eventually("it shows") {
            await pending() == ["max_files_per_process": ["old_value": "1000", "new_value": "1234"]]
        }
        try await tell("ALTER SYSTEM RESET max_files_per_process")
        try await eventually("it is taken back") { await pending().isEmpty }
        await lab.remove()
    }
}
