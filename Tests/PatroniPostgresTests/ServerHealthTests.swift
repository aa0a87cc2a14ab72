// The checks of the server's state and of its log, on a real server.

import Glibc
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct ServerHealthTests {
    private func problems(on member: TestMember) async throws -> [ClusterProblem] {
        var health = MemberHealth()
        let connection = try await SQLConnection.open(member.superuser, by: soon())
        let corruption = try await ServerChecks(
            name: "one", members: [], connection: connection, time: SystemClock(), deadline: soon()
        ).addFindings(to: &health)
        return health.problems + [corruption].compactMap(\.self)
    }

    @Test func `a blocking session is reported with its user and age, and so is a role at its limit`() async throws {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            #expect(try await problems(on: one).isEmpty)
            try await one.value("CREATE TABLE public.t ()")
            try await one.value(
                "CREATE ROLE app LOGIN PASSWORD 'a' CONNECTION LIMIT 1 IN ROLE \(one.superuser["user"] ?? "")")
            var login = one.superuser
            (login["user"], login["password"]) = ("app", "a")
            let holder = try await SQLConnection.open(login, by: soon())
            try await holder.execute("BEGIN; LOCK TABLE public.t", by: soon())
            let waiter = try await SQLConnection.open(one.superuser, by: soon())
            async let blocked = waiter.execute(
                "SET statement_timeout = 0; TABLE public.t", by: SystemClock().now + .seconds(90))
            try await eventually("the lock is reported") { try await problems(on: one).count == 2 }
            let found = try await problems(on: one)
            #expect(found.map(\.code) == [.clientsRejected, .sessionsBlocked])
            #expect(found.last?.message.contains("(user \"app\", transaction age ") == true)
            await holder.close()
            _ = try await blocked
        }
    }

    @Test func `wraparound is reported with what holds vacuum back`() async throws {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            let holder = try await SQLConnection.open(one.superuser, by: soon())
            try await holder.execute("BEGIN; SELECT txid_current()", by: soon())
            // A limit of zero stands for the billion transactions that the test cannot run.
            let query = WraparoundCheck.query.replacing("greatest(1e9, least(most * 1.1, 2.05e9))", with: "0")
                .replacing("old.age / 2", with: "0").replacing("ORDER BY ids.age DESC", with: "ORDER BY kind DESC")
            for _ in 0..<3 { try await one.value("SELECT txid_current()") }
            let rows = try await SQLConnection.queryOnce(one.superuser, query, by: soon(), time: SystemClock())
            let problem = try #require(rows.first.flatMap { WraparoundCheck.problem(on: "one", in: $0) })
            #expect(problem.message.contains("held back by session "))
            #expect(problem.advice.contains("pg_terminate_backend"))
            await holder.close()
        }
    }

    @Test func `the polling sessions are not in the statement log, and a periodic probe keeps its session`()
        async throws
    {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            try await one.value("ALTER ROLE ALL SET log_statement = 'all'")
            let session = ServerInspector(one.server.settings, .restAPI)
            let query = "SELECT pg_backend_pid() AS pid, current_setting('log_statement') AS level"
            let probe = WriteProbe(settings: one.server.settings, session: WriteProbeSession(session))
            #expect(await probe.run(.readOnlyCheck, by: soon())?.outcome == .written)
            let before = try await session.query(query, by: soon()).first
            for kind in [WriteProbeKind.readOnlyCheck, .periodicCommit] {
                #expect(await probe.run(kind, by: soon())?.outcome == .written)
            }
            #expect(try await session.query(query, by: soon()).first?["pid"] == before?["pid"])
            #expect(before?["level"] == "none")
            // This affects only new sessions, and needs no reload.
            try await one.value("ALTER ROLE ALL SET default_transaction_read_only = on")
            #expect(await probe.run(.readOnlyCheck, by: soon())?.outcome == .readOnly("default_transaction_read_only"))
            await session.close()
        }
    }

    @Test func `the periodic probe leaves the last connection slot to a client`() async throws {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            try await one.value("CREATE ROLE app LOGIN PASSWORD 'a'")
            var login = one.superuser
            (login["user"], login["password"]) = ("app", "a")
            var clients: [SQLConnection] = []
            while let client = try? await SQLConnection.open(login, by: soon()) { clients.append(client) }
            let session = WriteProbeSession(ServerInspector(one.server.settings, .restAPI))
            let probe = WriteProbe(settings: one.server.settings, session: session)
            #expect(await probe.run(.readOnlyCheck, by: soon())?.refusalCause == .connectionLimit)
            await clients.popLast()?.close()
            try await eventually("writes are possible") {
                await probe.run(.readOnlyCheck, by: soon())?.outcome == .written
            }
            try await eventually("a client logs in") { (try? await SQLConnection.open(login, by: soon())) != nil }
            for client in clients { await client.close() }
        }
    }

    @Test func `local data that cannot be read in time is not treated as missing`() async throws {
        let (one, time) = (try TestMember("one"), SystemClock())
        try await withMembers(one) {
            #expect(try await LocalCopy.read(with: one.control, by: soon(), time: time) == nil)
            try await one.bootstrap()
            try await one.value("CREATE TABLE t AS SELECT generate_series(1, 1000)")
            let end = try #require(try await one.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) })
            let local = try #require(try await LocalCopy.read(with: one.control, by: soon(), time: time))
            #expect(try await local.endOfWAL(by: soon(), time: time) >= end)
            try await one.stop()
            // Opening a FIFO blocks like a file on a failed disk.
            let path = "\(one.server.files.dataDirectory)/global/pg_control"
            try #require(unlink(path) == 0 && mkfifo(path, 0o600) == 0)
            defer {
                close(open(path, O_RDWR | O_CLOEXEC))
                unlink(path)
            }
            await #expect(throws: ControlDataError.self) {
                try await LocalCopy.read(with: one.control, by: time.now + .milliseconds(200), time: time)
            }
        }
    }
}

@Suite struct LogErrorMonitorTests {
    private static let corruption = "invalid page in block 0 of relation base/5/16384"

    private static func line(_ severity: String, _ text: String, format: String) -> String {
        switch format {
        case "csvlog":
            "2026-01-02 03:04:05.000 UTC,\"app\",\"shop\",9,,a.b,1,,,,0,\(severity),00000,\"\(text)\",,,,,,\"SELECT\n1\",,,\"\"\n"
        case "jsonlog": "{\"error_severity\":\"\(severity)\",\"message\":\"\(text)\"}\n"
        default: "2026-01-02 03:04:05.000 UTC [9] \(severity):  XX000: \(text)\nLOCATION:  a, a.c:1\n"
        }
    }

    private func check(_ text: String, format: String = "stderr") throws -> (
        problems: [ClusterProblem], obstacle: String?
    ) {
        let directory = FilePath(try makePostgresDirectory())
        defer { try? FileTree.remove(directory) }
        let (file, monitor) = (ServerLogFile(format: format, path: directory.appending("log")), LogErrorMonitor())
        let now = Moment(nanoseconds: 0)
        let descriptor = try FileDescriptor.open(file.path, .writeOnly, options: .create, permissions: .ownerReadWrite)
        defer { try? descriptor.close() }
        monitor.mark(file, at: now)
        try descriptor.writeAll(text.utf8)
        let result = monitor.check(file, at: now, classify: LogErrorClassifier(member: "one").problem)
        #expect(monitor.check(file, at: now + .seconds(30), classify: { _ in nil }).problems == result.problems)
        #expect(monitor.check(file, at: now + .seconds(61), classify: { _ in nil }).problems.isEmpty)
        return result
    }

    @Test(arguments: ["stderr", "csvlog", "jsonlog"]) func `an error in a busy log is found`(format: String) throws {
        let noise = Self.line("LOG", "statement: SELECT 1", format: format)
        let own = Self.line("ERROR", "relation invoices does not exist", format: format)
        let text =
            Self.line("ERROR", Self.corruption, format: format) + String(repeating: noise, count: 3000) + own + own
            + own
        let result = try check(text, format: format)
        #expect(result.problems.map(\.subject) == [LogErrorMonitor.corruptionSubject] && result.obstacle == nil)
    }

    @Test(.enabled(if: MessageAllowlist.errorSeverities.contains("FEHLER"))) func `a translated error is found`() throws
    {
        let text = "konnte Datei »base/5/16384« nicht öffnen: Keine Berechtigung"
        #expect(try check(Self.line("FEHLER", text, format: "stderr")).problems.map(\.code) == [.serverError])
    }

    @Test func `a rejected login is recognized by its SQLSTATE if the message is unreadable`() throws {
        let text = "{\"error_severity\":\"FATAL\",\"state_code\":\"28P01\",\"message\":\"????\"}\n"
        #expect(try check(text, format: "jsonlog").problems.map(\.code) == [.clientsRejected])
    }

    @Test func `a log that is no file is reported as not checked`() {
        let result = LogErrorMonitor().check(ServerLogFile(path: "/dev/null"), at: Moment(nanoseconds: 0)) { _ in nil }
        #expect(result.obstacle != nil)
    }
}
