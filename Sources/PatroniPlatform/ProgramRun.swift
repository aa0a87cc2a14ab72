// Runs one subprocess in its own session, so that all of its descendants can be terminated.

import Glibc
import PatroniSupport
import Synchronization
import SystemPackage

package struct ProgramRun: Sendable {
    /// The time between SIGTERM and SIGKILL (HA-164).
    static let sigtermGracePeriod = Duration.seconds(10)

    /// The wait status that is assumed if the real one is unknown. It encodes exit code 255, so the run counts as
    /// failed.
    private static let unknownWaitStatus: Int32 = 0xff00

    let commandLine: [String]
    let environment: [String: String]
    let input: String?
    let output: ProgramOutput
    /// Receives each line of captured standard error. A line for which it returns true is neither kept nor forwarded.
    package var consumesErrorLine: (@Sendable (String) -> Bool)?
    /// The run times out if captured standard output has no new line for this long.
    package var stallTimeout: Duration?
    /// Receives the PID. While it returns true, neither the deadline nor a cancellation terminates the program.
    package var isUnsafeToInterrupt: (@Sendable (Int32) async -> Bool)?

    private var executable: String { commandLine.first ?? "" }

    /// `commandLine` is the executable followed by its arguments. `environment` is added to the environment of this
    /// process.
    package init(
        _ commandLine: [String], environment: [String: String] = [:], input: String? = nil,
        output: ProgramOutput = .captured
    ) {
        (self.commandLine, self.environment, self.input, self.output) = (commandLine, environment, input, output)
    }

    /// Runs the program until it exits, the deadline passes or the task is cancelled. In the last two cases the program and its
    /// descendants receive SIGTERM, and SIGKILL 10 seconds later (HA-164). `onOutput` receives each line of
    /// captured standard output while the program runs, and must not block.
    package func result(
        by deadline: Moment, onOutput: (@Sendable (String) -> Void)? = nil
    ) async throws(ProgramError) -> ProgramResult {
        let path = try await offPool { [executable] () throws(ProgramError) in try Self.locate(executable) }
        // Do not start the process if the task is already cancelled. The process would be terminated immediately, and
        // an interrupted pg_rewind would corrupt the data directory.
        if Task.isCancelled { throw .cancelled(executable: executable) }
        let lastLine = LastLine()
        let onLine: @Sendable (String) -> Void = { line in
            lastLine.time.withLock { $0 = SystemClock().now }
            onOutput?(line)
        }
        guard
            let pipes = ProgramPipes(
                input: input, stdoutPipe: output, onOutput: stallTimeout == nil ? onOutput : onLine,
                consumesErrorLine: consumesErrorLine)
        else { throw .notStarted(executable: executable, reason: "\(Errno.last)") }
        let process = try start(path, with: pipes)
        pipes.closeChildEnds()
        let reading = Task { await pipes.communicate() }
        var isComplete = await waitForExit(of: process, by: deadline, lastLine) && !Task.isCancelled
        if !isComplete { isComplete = await waitWhileUnsafeToInterrupt(process) }
        if isComplete {
            let ending = ProgramResult.Termination(waitStatus: process.waitStatus ?? Self.unknownWaitStatus)
            // If a signal killed the process, kill the other processes in its session too, because its children would
            // otherwise keep running. For example, the child of pg_basebackup would keep writing WAL files.
            if case .signalled = ending { await killSession(process.pid) }
            // Wait at most 5 seconds for the remaining output, because processes that were deliberately left running
            // can keep the pipes open indefinitely.
            let drainDeadline = min(deadline, SystemClock().now + .seconds(5))
            let isDrained = await withDeadline(drainDeadline, { await reading.value }) != nil
            if !isDrained { pipes.cancel() }
            let texts = await reading.value
            var result = ProgramResult(termination: ending, output: texts.output, errorOutput: texts.errors)
            result.isOutputComplete = isDrained
            return result
        }
        let isCancelled = Task.isCancelled
        // A separate task keeps the caller's cancellation from interrupting the cleanup.
        await Task { await terminate(process) }.value
        pipes.cancel()
        throw isCancelled ? .cancelled(executable: executable) : .timedOut(executable: executable)
    }

    private final class LastLine: Sendable {
        let time = Mutex(SystemClock().now)
    }

    private func waitForExit(of process: ProcessHandle, by deadline: Moment, _ lastLine: LastLine) async -> Bool {
        var limit: Moment {
            stallTimeout.map { timeout in min(deadline, lastLine.time.withLock { $0 } + timeout) } ?? deadline
        }
        repeat {
            if await process.waitForExit(by: limit) { return true }
        } while !Task.isCancelled && SystemClock().now < limit
        return false
    }

    /// Returns whether the process has exited during the wait.
    private func waitWhileUnsafeToInterrupt(_ process: ProcessHandle) async -> Bool {
        guard let isUnsafeToInterrupt else { return false }
        // In a cancelled task, every wait would return at once.
        return await Task {
            while await isUnsafeToInterrupt(process.pid) {
                if await process.waitForExit(by: SystemClock().now + .seconds(1)) { return true }
            }
            return false
        }.value
    }

    /// Returns the path of the executable. This call blocks if the file system hangs.
    private static func locate(_ executable: String) throws(ProgramError) -> FilePath {
        guard let path = SystemInfo.findExecutable(executable) else {
            let isThere = executable.contains("/") && FileReading.exists(FilePath(executable))
            let reason = isThere ? "\(Errno(EACCES))" : "executable not found"
            throw .notStarted(executable: executable, reason: reason)
        }
        return path
    }

    private func start(_ path: FilePath, with pipes: ProgramPipes) throws(ProgramError) -> ProcessHandle {
        do throws(SpawnError) {
            return try DetachedProcess.start(
                path, Array(commandLine.dropFirst()),
                environment: EnvironmentVariables.current.merging(environment) { $1 },
                input: pipes.childStdinDescriptor,
                output: pipes.childStdoutDescriptor, errorOutput: pipes.childStderrDescriptor)
        } catch { throw .notStarted(executable: executable, reason: "\(error.cause)") }
    }

    /// Terminates the process and its descendants with SIGTERM and then SIGKILL.
    private func terminate(_ process: ProcessHandle) async {
        if !process.hasExited {
            kill(-process.pid, SIGTERM)
            _ = await process.waitForExit(by: SystemClock().now + Self.sigtermGracePeriod)
        }
        await killSession(process.pid)
    }

    /// Kills all processes of the session and waits for them, so that the caller can safely remove or rewrite their
    /// files.
    private func killSession(_ session: Int32) async {
        let members = await offPool { () -> [ProcessHandle] in
            ProcessTable.processes(inSession: session).compactMap { ProcessHandle(pid: $0.pid) }
        }
        for member in members { _ = try? member.send(SIGKILL) }
        let end = SystemClock().now + .seconds(5)
        for member in members { _ = await member.waitForExit(by: end) }
    }
}

extension ProgramResult.Termination {
    /// Decodes a wait status from waitpid(2).
    package init(waitStatus: Int32) {
        let signal = waitStatus & 0x7f
        self = signal == 0 ? .exited(waitStatus >> 8 & 0xff) : .signalled(signal)
    }
}

extension Moment {
    /// A deadline that never expires, for work that only cancellation can stop.
    package static let distantFuture = Moment(nanoseconds: .max / 2)
}
