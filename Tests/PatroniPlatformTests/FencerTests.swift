// The fencer ends what lives in a data directory when its deadline passes, whatever happens to whoever started it.

import Glibc
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPlatform

@Suite("Fencer") struct FencerTests {
    let time = SystemClock()

    /// A program that PostgreSQL's processes are told by: its name, and where it works.
    func server(in directory: TemporaryDirectory, named name: String = "postgres") throws -> ProcessHandle {
        let sleep = try #require(SystemInfo.findExecutable("sleep"))
        let program = "\(directory.path)/\(name)"
        if !FileReading.exists(FilePath(program)) { #expect(symlinkOrCopy(sleep.string, program)) }
        let shell = try #require(SystemInfo.findExecutable("sh"))
        return try DetachedProcess.start(
            shell, ["-c", "cd '\(directory.path)' && exec './\(name)' 600"], environment: [:])
    }

    private func symlinkOrCopy(_ from: String, _ to: String) -> Bool {
        // A link would show the name of what it leads to.
        guard let bytes = try? FileReading.bytes(FilePath(from), limit: 1 << 24) else { return false }
        let file = open(to, O_WRONLY | O_CREAT | O_EXCL, 0o755)
        defer { close(file) }
        return write(file, bytes, bytes.count) == bytes.count
    }

    /// The shell has become the program.
    func waitUntil(_ process: ProcessHandle, isNamed name: String) async throws {
        try await eventually("\(name) has started", every: .milliseconds(5)) {
            ProcessTable.entry(process.pid)?.name == name
        }
    }

    @Test func `what lives in the directory ends at the deadline, and nothing else`() async throws {
        let (mine, other) = (try TemporaryDirectory(), try TemporaryDirectory())
        let servers = [try server(in: mine), try server(in: mine)]
        let bystanders = [try server(in: mine, named: "less"), try server(in: other)]
        for process in servers + [bystanders[1]] { try await waitUntil(process, isNamed: "postgres") }
        try await waitUntil(bystanders[0], isNamed: "less")
        let (fencer, earlier) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(mine.path))))
        defer { fencer.terminate() }
        #expect(earlier == nil)
        // Prolonged: the first deadline is none any more.
        fencer.setDeadline(time.now + .milliseconds(300))
        let deadline = time.now + .milliseconds(900)
        fencer.setDeadline(deadline)
        for process in servers { #expect(await process.waitForExit(by: time.now + .seconds(30))) }
        #expect(time.now >= deadline)
        // It tells when nothing is left.
        try await eventually("the kill is recorded", every: .milliseconds(5)) { fencer.lastKill != nil }
        #expect(fencer.lastKill?.killedProcessCount == 2)
        #expect(fencer.lastKill.map { $0.killedAt >= deadline } == true)
        for process in bystanders {
            #expect(!process.hasExited)
            _ = try process.send(SIGKILL)
        }
    }

    @Test func `a server with the same path in another mount namespace is killed only if the directory is the same`()
        async throws
    {
        let (mine, other) = (try TemporaryDirectory(), try TemporaryDirectory())
        let path = try #require(FileReading.realPath(FilePath(mine.path)))
        let (unshare, sleep) = (
            try #require(SystemInfo.findExecutable("unshare")), try #require(SystemInfo.findExecutable("sleep"))
        )
        func start(mounting source: TemporaryDirectory) async throws -> ProcessHandle {
            #expect(symlinkOrCopy(sleep.string, "\(source.path)/postgres"))
            let script = "mount --bind '\(source.path)' '\(path)' && cd '\(path)' && exec ./postgres 600"
            let process = try DetachedProcess.start(
                unshare, ["--map-root-user", "--mount", "sh", "-c", script], environment: ["PATH": "/usr/bin:/bin"])
            try await waitUntil(process, isNamed: "postgres")
            return process
        }
        let (server, bystander) = (try await start(mounting: mine), try await start(mounting: other))
        defer { _ = try? bystander.send(SIGKILL) }
        for file in [path, path.appending("missing/directory")] {
            #expect(ProcessTable.sharesFiles(at: file, with: server.pid))
            #expect(!ProcessTable.sharesFiles(at: file, with: bystander.pid))
        }

        let (fencer, _) = try Fencer.start(guarding: path)
        defer { fencer.terminate() }
        fencer.setDeadline(time.now + .milliseconds(50))
        try await eventually("the kill is recorded", every: .milliseconds(5)) { fencer.lastKill != nil }
        #expect(await server.waitForExit(by: time.now + .seconds(30)))
        #expect(fencer.lastKill?.killedProcessCount == 1)
        #expect(!bystander.hasExited)
    }

    @Test func `without a deadline nothing happens, and a nearer one counts at once`() async throws {
        let directory = try TemporaryDirectory()
        let process = try server(in: directory)
        try await waitUntil(process, isNamed: "postgres")
        let (fencer, _) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(directory.path))))
        defer { fencer.terminate() }
        fencer.setDeadline(time.now + .milliseconds(50))
        fencer.setDeadline(nil)
        #expect(await process.waitForExit(by: time.now + .milliseconds(300)) == false)
        fencer.setDeadline(time.now + .seconds(1000))
        fencer.setDeadline(time.now + .milliseconds(50))
        #expect(await process.waitForExit(by: time.now + .seconds(30)))
    }

    @Test func `the next one takes the deadline over, and hears what the one before has done`() async throws {
        let directory = try TemporaryDirectory()
        let path = try #require(FileReading.realPath(FilePath(directory.path)))
        let process = try server(in: directory)
        try await waitUntil(process, isNamed: "postgres")
        let (first, _) = try Fencer.start(guarding: path)
        // It is found by its name, which it gives itself.
        let begun = try #require(ProcessHandle(pid: first.pid))
        try await waitUntil(begun, isNamed: "patroni-fencer")
        first.setDeadline(time.now + .milliseconds(600))
        let (second, none) = try Fencer.start(guarding: path)
        #expect(none == nil)
        #expect(second.deadline == first.deadline)
        try await eventually("the first fencer has exited", every: .milliseconds(5)) { first.hasExited }
        #expect(await process.waitForExit(by: time.now + .seconds(30)))
        try await eventually("the kill is recorded", every: .milliseconds(5)) { second.lastKill != nil }
        let (third, strike) = try Fencer.start(guarding: path)
        #expect(strike?.killedProcessCount == 1)
        // What was started since has nothing to do with a lease that is long over.
        #expect(third.deadline == nil)
        third.terminate()
    }

    @Test func `one that has struck strikes again after the next lease`() async throws {
        let directory = try TemporaryDirectory()
        let (fencer, _) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(directory.path))))
        defer { fencer.terminate() }
        // The agent was late, not gone: it renews its lease without having given it up.
        for _ in 1...2 {
            let process = try server(in: directory)
            try await waitUntil(process, isNamed: "postgres")
            fencer.setDeadline(time.now + .milliseconds(50))
            #expect(await process.waitForExit(by: time.now + .seconds(30)))
            // It has gone to sleep again.
            await time.sleep(until: time.now + .milliseconds(100))
        }
    }

    @Test func `who has heard of a strike has heard of it for all that come later`() async throws {
        let directory = try TemporaryDirectory()
        let path = try #require(FileReading.realPath(FilePath(directory.path)))
        let process = try server(in: directory)
        try await waitUntil(process, isNamed: "postgres")
        let (first, _) = try Fencer.start(guarding: path)
        first.setDeadline(time.now)
        try await eventually("the kill is recorded", every: .milliseconds(5)) { first.lastKill != nil }
        #expect(first.lastKill?.killedProcessCount == 1)
        first.clearLastKill()
        #expect(first.lastKill == nil)
        let (second, earlier) = try Fencer.start(guarding: path)
        defer { second.terminate() }
        #expect(earlier == nil)
        #expect(second.deadline == nil)
    }

    @Test func `one that has slept through the moment when writes are held ends PostgreSQL when it wakes up`()
        async throws
    {
        let directory = try TemporaryDirectory()
        let process = try server(in: directory)
        try await waitUntil(process, isNamed: "postgres")
        let (fencer, _) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(directory.path))))
        defer { fencer.terminate() }
        fencer.setDeadline(time.now + .seconds(1000))
        // Awake, it leaves that to the agent.
        fencer.expectPostgresSuspended(from: time.now + .milliseconds(50))
        #expect(await process.waitForExit(by: time.now + .milliseconds(300)) == false)
        // A machine that stood still: the agent had no chance.
        let begun = try #require(ProcessHandle(pid: fencer.pid))
        fencer.expectPostgresSuspended(from: time.now + .milliseconds(200))
        _ = try begun.send(SIGSTOP)
        await time.sleep(until: time.now + .seconds(1))
        #expect(!process.hasExited)
        _ = try begun.send(SIGCONT)
        #expect(await process.waitForExit(by: time.now + .seconds(30)))
    }

    enum SuspensionEnd: CaseIterable { case deadlinePostponed, timedOut, agentExited }

    @Test(arguments: SuspensionEnd.allCases)
    func `a running primary is suspended at the deadline, and killed only without its agent`(end: SuspensionEnd)
        async throws
    {
        let directory = try TemporaryDirectory()
        let (postmaster, children) = try await server(titles: ["walwriter", "background writer"])
        let processes = children + [postmaster]
        defer { for process in processes { _ = try? process.send(SIGKILL) } }
        let (fencer, _) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(directory.path))))
        defer { fencer.terminate() }
        fencer.setPostmaster(postmaster)
        fencer.setKillDelay(.seconds(1000))

        // The host was frozen for longer than the delay.
        fencer.setDeadline(time.now - .seconds(2000))
        for _ in 0..<2 {
            try await eventually("the suspension") { fencer.takeSuspension() }
            try await eventually("all processes have stopped") {
                processes.allSatisfy { ProcessTable.entry($0.pid)?.isSuspended == true }
            }
            #expect(await !postmaster.waitForExit(by: time.now + .milliseconds(300)))
            for process in processes { _ = try process.send(SIGCONT) }
        }
        try await eventually("the suspension") { fencer.takeSuspension() }

        switch end {
        case .deadlinePostponed:
            fencer.setDeadline(time.now + .seconds(1000))
            await time.sleep(until: time.now + .seconds(1))
            fencer.setKillDelay(.zero)
            for process in processes { _ = try process.send(SIGCONT) }
            #expect(await !postmaster.waitForExit(by: time.now + .milliseconds(300)))
            #expect(processes.allSatisfy { ProcessTable.entry($0.pid)?.isSuspended == false })
            return
        case .timedOut: fencer.setKillDelay(.milliseconds(100))
        case .agentExited: try simulateAgentExit(of: fencer)
        }
        for process in processes { #expect(await process.waitForExit(by: time.now + .seconds(30))) }
    }

    /// Clears `cfencer_page.agent`. As after an exit of the agent, it then differs from the fencer's parent PID.
    private func simulateAgentExit(of fencer: Fencer) throws {
        let page = open("/proc/\(fencer.pid)/fd/3", O_RDWR | O_CLOEXEC)
        defer { close(page) }
        let offset = 72
        var agent: Int32 = 0
        _ = pread(page, &agent, 4, offset)
        try #require(agent == getpid())
        agent = 0
        _ = pwrite(page, &agent, 4, offset)
    }

    private func server(titles: [String]) async throws -> (postmaster: ProcessHandle, children: [ProcessHandle]) {
        let script = titles.map { "(exec -a 'postgres: \($0) ' sleep 600) &" }.joined() + " wait"
        let server = try DetachedProcess.start(
            #require(SystemInfo.findExecutable("bash")), ["-c", script], environment: EnvironmentVariables.current)
        try await eventually("all children have started", every: .milliseconds(5)) {
            ProcessTable.children(of: server.pid).count { $0.name == "sleep" } == titles.count
        }
        return (server, ProcessTable.children(of: server.pid).compactMap { ProcessHandle(pid: $0.pid) })
    }

    /// A server that has another name, works in another place, and has two children.
    private func disguisedServer() async throws -> (postmaster: ProcessHandle, children: [ProcessHandle]) {
        let shell = try #require(SystemInfo.findExecutable("sh"))
        let server = try DetachedProcess.start(
            shell, ["-c", "cd /; sleep 600 & sleep 600 & wait"], environment: EnvironmentVariables.current)
        try await eventually("both children have started", every: .milliseconds(5)) {
            ProcessTable.children(of: server.pid).count { $0.name == "sleep" } >= 2
        }
        return (server, ProcessTable.children(of: server.pid).compactMap { ProcessHandle(pid: $0.pid) })
    }

    private func answer(of fencer: Fencer) async throws -> Bool {
        try await eventually("the fencer has checked", every: .milliseconds(1)) { () -> Bool? in
            fencer.canKillPostmaster
        }
    }

    @Test
    func `the server that it was told of ends with its children, whatever they are called and wherever they work`()
        async throws
    {
        let directory = try TemporaryDirectory()
        let (server, children) = try await disguisedServer()
        let (other, others) = try await disguisedServer()
        #expect(children.count == 2 && others.count == 2)
        let (fencer, _) = try Fencer.start(guarding: FilePath(directory.path))
        defer { fencer.terminate() }
        #expect(fencer.canKillPostmaster == nil)
        fencer.setPostmaster(server)
        #expect(try await answer(of: fencer) == true)
        fencer.setDeadline(time.now + .milliseconds(50))
        for process in [server] + children { #expect(await process.waitForExit(by: time.now + .seconds(30))) }
        for process in [other] + others {
            #expect(!process.hasExited)
            _ = try process.send(SIGKILL)
        }
        try await eventually("the kill is recorded", every: .milliseconds(5)) { fencer.lastKill != nil }
        #expect(fencer.lastKill?.killedProcessCount == 3)
    }

    @Test func `a server of another name that it was not told of is known by the titles of its children`() async throws
    {
        let directory = try TemporaryDirectory()
        let shell = try #require(SystemInfo.findExecutable("bash"))
        let server = try DetachedProcess.start(
            shell, ["-c", "cd '\(directory.path)'; (exec -a 'postgres: walwriter ' sleep 600) & wait"],
            environment: EnvironmentVariables.current)
        func child() -> ProcessEntry? { ProcessTable.children(of: server.pid).first { $0.name == "sleep" } }
        try await eventually("the child has started", every: .milliseconds(5)) { child() != nil }
        let writer = try #require(child().flatMap { ProcessHandle(pid: $0.pid) })
        let (fencer, _) = try Fencer.start(guarding: try #require(FileReading.realPath(FilePath(directory.path))))
        defer { fencer.terminate() }
        fencer.setDeadline(time.now)
        for process in [server, writer] { #expect(await process.waitForExit(by: time.now + .seconds(30))) }
    }

    @Test func `it says that it can't see a server, and ends nobody who has got the pid since`() async throws {
        let directory = try TemporaryDirectory()
        let (stranger, children) = try await disguisedServer()
        let (fencer, _) = try Fencer.start(guarding: FilePath(directory.path))
        defer { fencer.terminate() }
        fencer.setPostmaster(
            FencerSharedMemory.PostmasterIdentity(
                pid: stranger.pid, startTicksSinceBoot: (stranger.startTicksSinceBoot ?? 0) - 1))
        #expect(try await answer(of: fencer) == false)
        fencer.setDeadline(time.now)
        await time.sleep(until: time.now + .milliseconds(300))
        for process in [stranger] + children {
            #expect(!process.hasExited)
            _ = try process.send(SIGKILL)
        }
    }

    @Test func `the next one knows the server from the one before`() async throws {
        let directory = try TemporaryDirectory()
        let path = try #require(FileReading.realPath(FilePath(directory.path)))
        let (server, children) = try await disguisedServer()
        let (first, _) = try Fencer.start(guarding: path, server: server)
        #expect(try await answer(of: first) == true)
        let begun = try #require(ProcessHandle(pid: first.pid))
        try await waitUntil(begun, isNamed: "patroni-fencer")
        first.setDeadline(time.now + .seconds(1000))
        let (second, _) = try Fencer.start(guarding: path)
        defer { second.terminate() }
        #expect(try await answer(of: second) == true)
        second.setDeadline(time.now)
        for process in [server] + children { #expect(await process.waitForExit(by: time.now + .seconds(30))) }
    }

    @Test func `it needs next to no memory`() async throws {
        let directory = try TemporaryDirectory()
        let (fencer, _) = try Fencer.start(guarding: FilePath(directory.path))
        defer { fencer.terminate() }
        try await eventually("the fencer has released the agent's memory", every: .milliseconds(10)) { () -> Bool in
            let text = try FileReading.text(FilePath("/proc/\(fencer.pid)/smaps_rollup"))
            let kilobytes = text.split(separator: "\n").filter { $0.hasPrefix("Private_") }.compactMap {
                $0.split(separator: " ").dropFirst().first.flatMap { Int($0) }
            }.reduce(0, +)
            return (1...512).contains(kilobytes)
        }
    }
}
