// The postmaster's life: start, attach, stop, promote, die.
// Facts: HA-016, HA-017, HA-312, HA-316, HA-323, CFG-517, CFG-514.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniHA
@testable import PatroniPostgres

@Suite("Postmaster", .fewAtATime) struct PostmasterTests {
    @Test func `a server is started detached, found again, and stopped`() async throws {
        try await withServer { server in
            let none = await Postmaster.attach(dataDirectory: server.data, programs: server.programs, by: soon())
            #expect(none == nil)
            let postmaster = try await server.start([("work_mem", "5MB")])
            #expect(ProcessTable.entry(postmaster.pid)?.sessionID == postmaster.pid)
            let found = await Postmaster.attach(dataDirectory: server.data, programs: server.programs, by: soon())
            #expect(found?.pid == postmaster.pid)
            #expect(await postmaster.isReady(by: soon()))
            let inspection = ServerInspector(server.settings, .heartbeat)
            #expect(try await inspection.query("SHOW work_mem", by: soon()).first?[0] == "5MB")
            await #expect(throws: PostmasterError.self) {
                try await Postmaster.start(server.launch(), binaries: server.programs)
            }
            let watch = Task { await found?.waitForExit() }
            #expect(await postmaster.stop(.fast, by: soon()) == .stopped)
            await watch.value
            #expect(await inspection.status(of: postmaster, by: soon()) == .stopped)
            #expect(try await server.control.read(by: soon()).state == .shutDown)
            let gone = await Postmaster.attach(dataDirectory: server.data, programs: server.programs, by: soon())
            #expect(gone == nil)
        }
    }

    @Test func `a server that stands still goes on only as long as it may lead`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            await postmaster.suspend()
            #expect(await !postmaster.resume(before: SystemClock().now))
            #expect(ProcessTable.entry(postmaster.pid)?.isSuspended == true)
            #expect(await postmaster.children().allSatisfy { $0.isSuspended || $0.title.contains("walwriter") })
            #expect(await !postmaster.hasUnsuspendedProcesses())
            #expect(await postmaster.resume(before: soon()))
            #expect(await postmaster.isReady(by: soon()))
        }
    }

    @Test func `a suspension lets a shutdown checkpoint complete`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            try await eventually("the server has both writers") {
                await postmaster.children().contains(where: \.isWALWriter)
            }
            kill(try #require(await postmaster.children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            kill(postmaster.pid, SIGINT)
            try await eventually("only the checkpoint remains") { await postmaster.isFenced() }
            await postmaster.suspend()
            #expect(await !postmaster.hasUnsuspendedProcesses())
            try await eventually("the shutdown is complete", within: .seconds(30)) { postmaster.hasExited }
            #expect(try await server.control.read(by: soon()).state == .shutDown)
        }
    }

    @Test func `an asynchronous commit survives a kill after a suspension`() async throws {
        try await withServer { server in
            let postmaster = try await server.start([("synchronous_commit", "off"), ("wal_writer_delay", "500ms")])
            let inspector = ServerInspector(server.settings, .heartbeat)
            _ = try await inspector.query("CREATE TABLE public.t AS SELECT 1 AS n", by: soon())
            let committed = try await inspector.query("SELECT pg_current_wal_insert_lsn() AS lsn", by: soon()).first?
                .lsn("lsn")
            await postmaster.suspend()
            let checkpoint = try #require(await server.control.read(by: soon()).checkpoint)
            try await eventually("the commit is on disk", within: .seconds(20)) {
                UnreplayedWALScanner.findEnd(in: FilePath(server.data + "/pg_wal"), from: checkpoint, on: Timeline(1))
                    ?? .zero
                    >= committed ?? LSN(.max)
            }
            #expect(await postmaster.resume(before: soon()))
        }
    }

    @Test func `a suspension waits for a postmaster that is creating a process`() async throws {
        try await withServer { server in
            // posix_spawn does not return, even for SIGSTOP, while its child waits for a writer of the FIFO.
            let script = """
                import os, sys, time
                os.mkfifo(sys.argv[1])
                os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, sys.argv[1], 0, 0)])
                time.sleep(600)
                """
            let python = try #require(SystemInfo.findExecutable("python3"))
            let fifo = "\(server.directory)/fifo"
            let process = try DetachedProcess.start(
                python, ["-c", script, fifo], environment: EnvironmentVariables.current)
            defer { _ = try? process.send(SIGKILL) }
            let child = try await eventually("the child exists") { () -> ProcessHandle? in
                guard FileReading.exists(FilePath(fifo)) else { return nil }
                return ProcessTable.children(of: process.pid).first.flatMap { ProcessHandle(pid: $0.pid) }
            }
            let postmaster = Postmaster(dataDirectory: FilePath(server.directory), process: process, time: time)
            let suspension = Task {
                await postmaster.suspend(stopTimeout: .seconds(600)) {
                    #expect(ProcessTable.entry(process.pid)?.isSuspended == true)
                }
            }
            await time.sleep(until: time.now + .seconds(2))
            _ = try child.send(SIGKILL)
            await suspension.value
        }
    }

    @Test func `PostgreSQL does not see our settings`() {
        let launch = PostmasterLaunch(
            dataDirectory: "/d", configurationFile: "/c", options: [("port", "5")],
            environment: [
                "PATRONI_NAME": "x", "KUBERNETES_PORT": "1", "NOTIFY_SOCKET": "/s", "PG_MALLOC_ARENA_MAX": "2",
                "A": "b",
            ])
        #expect(launch.environmentWithoutAgentVariables == ["MALLOC_ARENA_MAX": "2", "A": "b"])
        #expect(launch.arguments == ["-D", "/d", "--config-file=/c", "--port=5"])
    }

    @Test func `a start that fails says so at once`() async throws {
        try await withServer { server in
            let postmaster = try await Postmaster.start(
                server.launch([("shared_buffers", "nonsense")]), binaries: server.programs)
            let outcome = await postmaster.waitUntilReady(by: soon())
            #expect(outcome == .exited(status: 1 << 8))
            let wrong = PostgresBinaries(binDirectory: "/no/such/place")
            await #expect(throws: PostmasterError.self) {
                try await Postmaster.start(server.launch(), binaries: wrong)
            }
        }
    }

    @Test func `a pid file whose pid is a stranger's now is no obstacle`() async throws {
        try await withServer { server in
            let sleep = try #require(SystemInfo.findExecutable("sleep"))
            let stranger = try DetachedProcess.start(sleep, ["60"], environment: [:])
            let text = "\(stranger.pid)\n\(server.data)\n1000\n5432\n/tmp\n127.0.0.1\n  1 2\nready\n"
            try await server.write(server.data + "/postmaster.pid", text)
            let attached = await Postmaster.attach(dataDirectory: server.data, programs: server.programs, by: soon())
            #expect(attached == nil)
            let postmaster = try await server.start()
            #expect(postmaster.pid != stranger.pid)
            #expect(!stranger.hasExited)
            _ = try stranger.send(SIGKILL)
            await stranger.waitForExit()
        }
    }

    @Test func `a postmaster that is dead but not reaped yet is no obstacle`() async throws {
        try await withServer { server in
            let shell = try #require(SystemInfo.findExecutable("sh"))
            // The child ends under a parent that never asks for it: not before the shell, which might ask, has become `sleep`.
            let file = server.data + "/zombie"
            let script = """
                while [ "$(cat /proc/$$/comm)" != sleep ]; do sleep 0.01; done & echo $! > \(file); exec sleep 60
                """
            let parent = try DetachedProcess.start(shell, ["-c", script], environment: EnvironmentVariables.current)
            let pid = try await eventually("the child is a zombie", every: .milliseconds(20)) { () -> Int32? in
                Int32(try FileReading.text(FilePath(file)).trimmed).flatMap {
                    ProcessTable.entry($0)?.state == "Z" ? $0 : nil
                }
            }
            let text = "\(pid)\n\(server.data)\n1000\n5432\n/tmp\n127.0.0.1\n  1 2\nready\n"
            try await server.write(server.data + "/postmaster.pid", text)
            let postmaster = try await server.start()
            #expect(await postmaster.waitUntilReady(by: soon()) == .ready)
            _ = try parent.send(SIGKILL)
            await parent.waitForExit()
        }
    }

    @Test func `after a kill nothing is left, and the next start succeeds`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let inspection = ServerInspector(server.settings, .heartbeat)
            // A backend too busy to notice that its postmaster is gone.
            let busy = try await SQLConnection.open(
                server.settings.localConnection(.heartbeat, statementTimeout: false), by: soon())
            let backend = await busy.backendPID
            let running = Task {
                try? await busy.query("SELECT count(*) FROM generate_series(1, 100000000000) n", by: soon(60))
            }
            try await eventually("the backend is busy") { ProcessTable.entry(backend)?.state == "R" }
            #expect(await postmaster.clientBackends().map(\.pid) == [backend])
            #expect(
                await Postmaster.terminateOrphans(
                    dataDirectory: FilePath(server.data), binaries: server.programs, by: soon()) == false, "it lives")
            #expect(try postmaster.process.send(SIGKILL))
            await postmaster.waitForExit()
            #expect(await inspection.status(of: postmaster, by: soon()) == .stopped)
            #expect(ProcessTable.entry(backend)?.isAlive == true)
            #expect(
                await Postmaster.terminateOrphans(
                    dataDirectory: FilePath(server.data), binaries: server.programs, by: soon()))
            #expect(ProcessTable.entry(backend)?.isAlive != true)
            _ = await running.value
            let next = try await server.start()
            #expect(await next.kill(by: soon()) == .stopped)
            #expect(try await server.control.read(by: soon()).state == .inProduction)
        }
    }

    @Test func `a stopping server shows whom it waits for`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            #expect(await postmaster.clientBackends().isEmpty)
            let connection = try await SQLConnection.open(server.settings.localConnection(.restAPI), by: soon())
            #expect(await postmaster.clientBackends().count == 1)
            #expect(try !postmaster.signalStop(.smart))
            let waiting = await postmaster.observeShutdown(.inProduction)
            #expect(waiting.clientCount == 1 && waiting.walSenders.isEmpty && !waiting.isFrozen)
            #expect(try postmaster.process.send(SIGSTOP))
            try await eventually("it stands still") { await postmaster.observeShutdown(.inProduction).isFrozen }
            #expect(try postmaster.process.send(SIGCONT))
            await connection.close()
            #expect(await postmaster.process.waitForExit(by: soon()))
            #expect(try await server.control.read(by: soon()).state == .shutDown)
        }
    }

    @Test(arguments: [
        ("postgres: walsender repl 10.0.0.1(4711) streaming 0/3000148", LSN(0x3000148)),
        ("postgres: test: walsender repl [local] streaming 1/0", LSN(0x1_0000_0000)),
        ("postgres: walsender repl 10.0.0.1(4711) idle", nil), ("postgres: walsender ", nil),
    ])
    func `a sender's title tells how far it has sent`(_ title: String, _ position: LSN?) {
        let process = ServerProcess(pid: 1, title: title)
        #expect(process.isWALSender && process.sentLSN == position)
        #expect(!process.isClientBackend)
        #expect(!ServerProcess(pid: 1, title: "postgres: checkpointer ").isWALSender)
        let archiver = ServerProcess(pid: 1, title: "postgres: archiver archiving 000000010000000000000003 ")
        #expect(archiver.fileBeingArchived == "000000010000000000000003")
    }

    @Test(arguments: [
        ("postgres: test: checkpointer ", false), ("postgres: checkpointer ", false),
        ("postgres: test: walsender repl 10.0.0.1(4711) streaming 0/1", false),
        ("postgres: test: alice shop 10.0.0.1(4711) idle", true), ("postgres: alice shop [local] SELECT", true),
        ("postgres: autovacuum worker shop", false), ("postgres: io worker 0", false), ("sh -c true", false),
        ("postgres: test: logger shop [local] idle", true), ("postgres: logger_app shop ::1(4711) COMMIT", true),
        ("postgres: test: alice walsender 10.0.0.1(4711) idle", true),
        ("postgres: startup: alice shop [local] idle", true),
        ("postgres: test (1): logger ", false), ("postgres: a: b: checkpointer ", false),
    ])
    func `processes are classified by their title`(_ title: String, _ isClient: Bool) {
        #expect(ServerProcess(pid: 1, title: title).isClientBackend == isClient)
    }

    /// The first three lists are what PostgreSQL 15, 18 and 19 leave if a fast shutdown interrupts a crash restart.
    @Test(arguments: [
        (["postgres: c: logger "], true), (["postgres: c: io worker 0", "postgres: io worker 1"], true),
        (["postgres: c: syslogger ", "postgres: c: io worker 0"], true),
        (["/usr/lib/postgresql/15/bin/postgres"], true), (["postgres: c: startup recovering 0001"], false),
        (["postgres: c: alice shop [local] idle"], false),
    ])
    func `a shutdown that only waits for an idle checkpointer is recognized`(_ others: [String], _ isStuck: Bool) {
        let processes = (others + ["postgres: c: checkpointer "]).map { ServerProcess(pid: 1, title: $0) }
        #expect((processes.relevantToShutdown.map(\.title) == ["postgres: c: checkpointer "]) == isStuck)
    }
}
