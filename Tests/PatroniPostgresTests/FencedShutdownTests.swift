// The fencer and the agent with a real server whose shutdown is slow, or whose host was frozen.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct FencedShutdownTests {
    private func startFencer(for postmaster: Postmaster) throws -> Fencer {
        try Fencer.start(
            guarding: try #require(FileReading.realPath(postmaster.dataDirectory)), server: postmaster.process
        ).0
    }

    private func connect(to server: TestServer, as role: String = "postgres") async throws -> SQLConnection {
        try await SQLConnection.open(
            ["host": "127.0.0.1", "port": String(server.settings.port), "user": role, "dbname": "postgres"], by: soon(),
            time: time)
    }

    @Test func `a shutdown without a session outlives the deadline, and ends cleanly`() async throws {
        try await withServer { server in
            let release = server.directory + "/release"
            let postmaster = try await server.start([
                ("archive_mode", "on"), ("archive_command", "until test -e \(release); do sleep 0.1; done"),
            ])
            let fencer = try startFencer(for: postmaster)
            defer { fencer.terminate() }
            #expect(await !postmaster.isFenced())
            _ = try await connect(to: server).execute("CREATE TABLE public.t (); SELECT pg_switch_wal()", by: soon())
            try await eventually("the archiver is busy") {
                await postmaster.children().contains { $0.fileBeingArchived != nil }
            }
            _ = try postmaster.signalStop(.fast)
            try await eventually("the server is fenced") { await postmaster.isFenced() }

            fencer.setDeadline(time.now)
            #expect(await !postmaster.process.waitForExit(by: time.now + .seconds(1)))
            try await server.write(release, "")
            #expect(await postmaster.process.waitForExit(by: soon()))
            #expect(fencer.lastKill == nil)
            #expect(try await server.control.read(by: soon()).state == .shutDown)
        }
    }

    @Test(arguments: ["alice", "logger", "checkpointer_app"])
    func `a shutdown with a remaining session is killed at the deadline`(role: String) async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let fencer = try startFencer(for: postmaster)
            defer { fencer.terminate() }
            _ = try await connect(to: server).execute("CREATE ROLE \(role) LOGIN", by: soon())
            let session = try await connect(to: server, as: role)
            let pid = try #require(
                try await session.query("SELECT pg_backend_pid()", by: soon()).first?[0].flatMap { Int32($0) })
            kill(pid, SIGSTOP)
            _ = try postmaster.signalStop(.fast)
            try await eventually("only the session delays the shutdown") {
                let children = await postmaster.children()
                return children.filter(\.isClientBackend).map(\.pid) == [pid]
                    && !children.contains { $0.title.contains("writer") || $0.title.contains("launcher") }
            }
            #expect(await !postmaster.isFenced())

            fencer.setDeadline(time.now)
            #expect(await postmaster.process.waitForExit(by: soon()))
            await session.close()
        }
    }

    @Test func `a replication connection that can run SQL counts as a session`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let session = try await SQLConnection.open(
                [
                    "host": server.directory, "port": String(server.settings.port), "user": "postgres",
                    "dbname": "postgres", "replication": "database",
                ], by: soon(), time: time)
            // The checkpointer would terminate the connection.
            kill(try #require(await postmaster.children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            _ = try postmaster.signalStop(.fast)
            try await eventually("the writers have exited") {
                await !postmaster.children().contains { $0.title.contains("writer") || $0.title.contains("launcher") }
            }
            #expect(await !postmaster.isFenced())
            await postmaster.terminateSessionsAndWriters(version: 140_000)
            try await eventually("the server is fenced") { await postmaster.isFenced() }
            await session.close()
        }
    }

    @Test(arguments: ["on", "off"])
    func `a physical sender is not a session`(updatesTitles: String) async throws {
        try await withServer { server in
            let postmaster = try await server.start([("update_process_title", updatesTitles)])
            let replica = try await TestServer(standbyOf: server)
            do {
                _ = try await replica.start()
                let inspector = ServerInspector(replica.settings, .heartbeat)
                // On PostgreSQL 13, the title changes only when WAL is sent.
                _ = try await connect(to: server).execute("CREATE TABLE public.t ()", by: soon())
                try await eventually("the table") { (try? await inspector.query("TABLE public.t", by: soon())) != nil }
                kill(try #require(await postmaster.children().first(where: \.isCheckpointer)).pid, SIGSTOP)
                _ = try postmaster.signalStop(.fast)
                try await eventually("the server is fenced") { await postmaster.isFenced() }
                #expect(await postmaster.suspendSessions())
                #expect(await postmaster.children().contains { $0.isWALSender && !$0.isSuspended })
            } catch { Issue.record(error) }
            await replica.remove()
        }
    }

    @Test func `after a freeze of the host, the fencer suspends the primary instead of killing it`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let fencer = try startFencer(for: postmaster)
            defer { fencer.terminate() }
            let session = try await connect(to: server)
            try await eventually("the WAL writer") {
                await postmaster.children().contains { $0.title.contains("walwriter") }
            }

            fencer.expectPostgresSuspended(from: time.now - .seconds(2))
            try await eventually("the suspension") { fencer.takeSuspension() }
            try await eventually("all processes have stopped") { await !postmaster.hasUnsuspendedProcesses() }
            #expect(!fencer.takeSuspension())
            #expect(await postmaster.resume(before: nil))
            _ = try await session.execute("CREATE TABLE public.t ()", by: soon())
        }
    }

    @Test func `a recovery continues after a pause of its host`() async throws {
        try await withServer { server in
            try await server.write(server.data + "/standby.signal", "")
            let postmaster = try await server.start([("max_connections", "100")])
            let fencer = try startFencer(for: postmaster)
            defer { fencer.terminate() }

            fencer.expectPostgresSuspended(from: time.now - .seconds(2))
            try await eventually("the fencer has acted") { fencer.takeSuspension() || postmaster.hasExited }
            try #require(!postmaster.hasExited)
            try await eventually("all processes have stopped") { await !postmaster.hasUnsuspendedProcesses() }
            #expect(await postmaster.resume(before: nil))
            _ = try await connect(to: server).execute("SELECT 1", by: soon())
        }
    }

    @Test func `the storage probe needs a completed write, and leaves no file`() async throws {
        try await withServer { server in
            let files = ServerFiles(server.settings)
            #expect(await StorageProbe(time: time).isWritable(files, by: soon()))
            #expect(try !FileReading.entryNames(in: files.walDirectory).contains { $0.contains("probe") })
            try FileTree.remove(files.walDirectory)
            #expect(await !StorageProbe(time: time).isWritable(files, by: soon()))
        }
    }
}
