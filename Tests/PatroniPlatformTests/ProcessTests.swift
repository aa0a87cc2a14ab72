// Processes: noticing their end, starting ones that outlive us, reading /proc.

import Dispatch
import Glibc
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPlatform

@Suite("Processes", .fewAtATime) struct ProcessTests {
    let time = SystemClock()

    func start(_ words: String...) throws -> ProcessHandle {
        let executable = try #require(SystemInfo.findExecutable(words[0]))
        return try DetachedProcess.start(executable, Array(words.dropFirst()), environment: ["A": "b"])
    }

    /// Only a privileged process can fail this test. Any other logs an error if a thread tries to raise its priority.
    @Test func `all threads keep the priority with which the process was started`() async throws {
        await time.sleep(until: time.now + .milliseconds(10))
        let threads = try FileReading.entryNames(in: "/proc/self/task").compactMap { id_t($0) }
        // The result is -1 if the thread has exited.
        let priorities = Set(threads.map { getpriority(__priority_which_t(PRIO_PROCESS.rawValue), $0) })
        #expect(priorities.subtracting([-1]).count == 1, "\(priorities)")
    }

    /// Waits for a file that a program writes.
    func text(of path: String, until wanted: (String) -> Bool) async throws -> String {
        try await eventually("the content of \(path)", within: .seconds(100), every: .milliseconds(10)) {
            () -> String? in
            let text = try FileReading.text(FilePath(path))
            return wanted(text) ? text : nil
        }
    }

    @Test func `the end of a child is noticed and it leaves no zombie`() async throws {
        let process = try start("sh", "-c", "exit 3")
        #expect(await process.waitForExit(by: time.now + .seconds(100)))
        #expect(process.hasExited)
        #expect(process.waitStatus == 3 << 8)
        #expect(ProcessTable.entry(process.pid) == nil)
        #expect(ProcessHandle(pid: process.pid) == nil)
    }

    @Test func `a deadline ends the wait and leaves the process alone`() async throws {
        let process = try start("sleep", "60")
        let end = time.now + .milliseconds(50)
        #expect(await process.waitForExit(by: end) == false)
        #expect(time.now >= end)
        #expect(try process.send(SIGKILL))
        #expect(await process.waitForExit(by: time.now + .seconds(100)))
        #expect(process.waitStatus == SIGKILL)
        #expect(try process.send(SIGKILL) == false)
    }

    @Test func `somebody else's process is watched as well`() async throws {
        // The shell's child becomes an orphan that we have no relation to.
        let directory = try TemporaryDirectory()
        let file = directory.path + "/pid"
        _ = try start("sh", "-c", "sleep 60 & echo $! > \(file)")
        let line = try await text(of: file) { $0.hasSuffix("\n") }
        let pid = try #require(Int32(line.split(separator: "\n").first ?? ""))
        let process = try #require(ProcessHandle(pid: pid))
        #expect(!process.hasExited)
        async let ended: Void = process.waitForExit()
        #expect(try process.send(SIGTERM))
        await ended
        #expect(process.hasExited)
        #expect(process.waitStatus == nil)
    }

    @Test func `a cancelled wait returns`() async throws {
        let process = try start("sleep", "60")
        let waiting = Task { await process.waitForExit() }
        waiting.cancel()
        await waiting.value
        #expect(!process.hasExited)
        #expect(try process.send(SIGKILL))
        await process.waitForExit()
    }

    @Test func `a detached program leads a session and inherits nothing`() async throws {
        let directory = try TemporaryDirectory()
        let file = directory.path + "/out"
        let leak = open("/dev/null", O_RDONLY)
        defer { close(leak) }
        let script =
            "{ ls /proc/self/fd | tr '\\n' ' '; echo; grep -E 'Sig(Blk|Ign)' /proc/self/status; env; } > \(file)"
        let process = try start("sh", "-c", script + "; echo end >> \(file); sleep 60")
        #expect(ProcessTable.entry(process.pid)?.sessionID == process.pid)
        let found = try await text(of: file) { $0.hasSuffix("end\n") }
        #expect(found.hasPrefix("0 1 2 3 \n"), "3 is ls reading the directory: \(found)")
        // The C library keeps signals 32 and 33 for itself.
        for line in found.split(separator: "\n") where line.hasPrefix("Sig") {
            let signals = try #require(UInt64(line.split(separator: "\t")[1], radix: 16))
            #expect(signals & ~(3 << 31) == 0, "\(line)")
        }
        #expect(found.contains("\nA=b\n") && !found.contains("\nHOME="), "\(found)")
        for member in ProcessTable.processes(inSession: process.pid) { kill(member.pid, SIGKILL) }
        await process.waitForExit()
        // A signal takes a moment to arrive.
        try await eventually("the session is empty", within: .seconds(60), every: .milliseconds(20)) {
            ProcessTable.processes(inSession: process.pid).isEmpty
        }
    }

    @Test func `a program that does not exist is an error with its name`() {
        #expect(throws: SpawnError(executable: "/no/such", cause: .notFound)) {
            try DetachedProcess.start("/no/such", [], environment: [:])
        }
    }

    @Test func `our own entry is right`() throws {
        let entry = try #require(ProcessTable.entry(SystemInfo.processID))
        #expect(entry.isAlive)
        #expect(entry.parentPID == SystemInfo.parentProcessID)
        let started = try #require(ProcessTable.startTime(of: entry))
        #expect(started < time.wallTime + .seconds(2))
        #expect(started + .seconds(3600) > time.wallTime)
        #expect(ProcessTable.workingDirectory(of: SystemInfo.processID) != nil)
    }

    @Test func `an executor runs an actor's work one after the other, and not on the pool`() async {
        let counter = Counter()
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<100 { group.addTask { await counter.add() } }
        }
        #expect(await counter.count == 100)
        #expect(await counter.wasAlone)
    }

    @Test func `threads for blocking calls are as many as are needed, and end`() async throws {
        let threads = BlockingThreadPool(threadIdleTimeout: .milliseconds(50))
        let gate = DispatchSemaphore(value: 0)
        let done = Mutex(0)
        for _ in 0..<5 {
            threads.run {
                gate.wait()
                done.withLock { $0 += 1 }
            }
        }
        #expect(threads.threadCount == 5)
        for _ in 0..<5 { gate.signal() }
        try await eventually("the surplus threads have exited", within: .seconds(100), every: .milliseconds(5)) {
            threads.threadCount <= 1 && done.withLock { $0 } == 5
        }
        #expect(threads.threadCount == 1)
        // The one that stays, and those that are leaving just now.
        for number in 1...200 {
            threads.run { done.withLock { $0 += 1 } }
            if number % 20 == 0 { await time.sleep(until: time.now + .milliseconds(50)) }
        }
        try await eventually("all calls have run", within: .seconds(100), every: .milliseconds(5)) {
            done.withLock { $0 } == 205
        }
    }

    @Test func `a blocking call is left alone at its deadline`() async {
        let gate = DispatchSemaphore(value: 0)
        let answer = await offPool(by: time.now + .milliseconds(30)) { () -> Int in
            gate.wait()
            return 1
        }
        #expect(answer == nil)
        gate.signal()
        #expect(await offPool(by: time.now + .seconds(100)) { 2 } == 2)
    }
}

private actor Counter {
    let executor = ThreadExecutor()
    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
    var count = 0
    /// Each time on the executor's thread.
    var wasAlone = true
    private let isBusy = Atomic(false)

    func add() {
        executor.preconditionOnThread()
        if isBusy.exchange(true, ordering: .relaxed) { wasAlone = false }
        count += 1
        isBusy.store(false, ordering: .relaxed)
    }
}

/// A directory that disappears with the test.
final class TemporaryDirectory: Sendable {
    let path: String

    init() throws {
        var template = Array("/tmp/patroni-test.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw Errno.last }
        path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    deinit { try? FileTree.remove(FilePath(path)) }
}
