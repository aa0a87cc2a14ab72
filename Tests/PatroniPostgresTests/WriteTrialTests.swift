// Does a write get through? Asked of real servers that look healthy and take none.

import Glibc
import PatroniDiagnostics
import PatroniPlatform
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres

@Suite("Write trial", .fewAtATime) struct WriteTrialTests {
    @Test func `a primary that takes writes, and the ways in which it doesn't`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let inspection = ServerInspector(server.settings, .heartbeat)
            let trial = WriteProbe(settings: server.settings)
            func set(_ parameter: String) async throws {
                _ = try await inspection.query("ALTER SYSTEM SET \(parameter)", by: soon())
                _ = try await inspection.query("SELECT pg_reload_conf()", by: soon())
            }
            /// By writing, and by looking only.
            func wait(for outcome: WriteReport.Outcome) async throws {
                try await reach(outcome, trial, .commit)
                try await reach(outcome, trial, .readOnlyCheck)
            }
            try await wait(for: .written)
            // What the server writes by itself may come between.
            var isQuiet = false
            for _ in 0..<20 where !isQuiet {
                let before = try await inspection.query(Self.position, by: soon())
                _ = await trial.run(.readOnlyCheck, by: soon(10))
                isQuiet = try await inspection.query(Self.position, by: soon()) == before
            }
            #expect(isQuiet, "a look writes nothing")
            try await set("synchronous_standby_names = 'nowhere'")
            try await wait(for: .unconfirmedByStandbys)
            #expect(await trial.run(by: soon(10))?.synchronousStandbyNames == "nowhere")
            try await set("synchronous_standby_names = ''")
            try await wait(for: .written)
            try await set("default_transaction_read_only = on")
            try await wait(for: .readOnly("default_transaction_read_only"))
            // Sessions that are open go on; a new client waits for ever.
            _ = try postmaster.process.send(SIGSTOP)
            try await wait(for: .timedOut(""))
            _ = try postmaster.process.send(SIGCONT)
            _ = await postmaster.stop(.immediate, by: soon())
        }
    }

    private static let position = "SELECT pg_current_wal_insert_lsn()"

    private func reach(_ outcome: WriteReport.Outcome, _ trial: WriteProbe, _ kind: WriteProbeKind) async throws {
        try await eventually("\(outcome)", every: .milliseconds(20)) {
            await trial.run(kind, by: soon(10))?.outcome == outcome
        }
    }

    @Test func `a look sees commits that wait for a connected standby`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let standby = try await TestServer(standbyOf: server)
            _ = try await standby.start()
            let primary = ServerInspector(server.settings, .heartbeat)
            for setting in ["synchronous_standby_names = '*'", "synchronous_commit = remote_apply"] {
                _ = try await primary.query("ALTER SYSTEM SET \(setting)", by: soon())
            }
            _ = try await primary.query("SELECT pg_reload_conf()", by: soon())
            let trial = WriteProbe(settings: server.settings)
            try await reach(.written, trial, .commit)
            let replay = ServerInspector(standby.settings, .heartbeat)
            _ = try await replay.query("SELECT pg_wal_replay_pause()", by: soon())
            let client = try await SQLConnection.open(
                server.settings.localConnection(.patroni, statementTimeout: false), by: soon())
            async let commit = client.query("SELECT pg_logical_emit_message(true, '', '')", by: soon(100))
            try await reach(.unconfirmedByStandbys, trial, .readOnlyCheck)
            _ = try await replay.query("SELECT pg_wal_replay_resume()", by: soon())
            _ = try await commit
            try await reach(.written, trial, .readOnlyCheck)
            await standby.remove()
        }
    }

    @Test func `a standby is not asked to write`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let standby = try await TestServer(standbyOf: server)
            _ = try await standby.start()
            #expect(await WriteProbe(settings: standby.settings).run(by: soon(10)) == nil)
            await standby.remove()
        }
    }
}
