// Runs one subprocess in its own session, so that all of its descendants can be terminated.

import Glibc
import PatroniSupport
import SystemPackage

package struct ProgramRun: Sendable {
    /// The time between SIGTERM and SIGKILL (HA-164).
    static let grace = Duration.seconds(10)

    /// The wait status for exit code 255. An unknown exit status is treated as a failure.
    private static let unknownEnding: Int32 = 0xff00

    let words: [String]
    let environment: [String: String]
    let input: String?
    let output: ProgramOutput

    private var executable: String { words.first ?? "" }

    /// `words` is the executable followed by its arguments. `environment` is added to the environment of this process.
    package init(
        _ words: [String], environment: [String: String] = [:], input: String? = nil, output: ProgramOutput = .captured
    ) {
        (self.words, self.environment, self.input, self.output) = (words, environment, input, output)
    }

    /// Runs the program until it exits, the deadline passes or the task is cancelled. In the last two cases the program and its
    /// descendants receive SIGTERM, and SIGKILL 10 seconds later (HA-164).
    package func result(by deadline: Moment) async throws(ProgramError) -> ProgramResult {
        // A cancelled task starts no process, because pg_rewind would corrupt the data directory if it were terminated
        // right after starting.
        if Task.isCancelled { throw .cancelled(executable: executable) }
        guard let pipes = ProgramPipes(input: input, output: output) else {
            throw .notStarted(executable: executable, reason: "\(Errno.last)")
        }
        let process = try start(pipes)
        pipes.closeTheirs()
        let reading = Task { await pipes.exchange() }
        if await process.waitForExit(by: deadline), !Task.isCancelled {
            let ending = ProgramResult.Ending(waitStatus: process.exitStatus ?? Self.unknownEnding)
            // A process that was killed could not terminate its children. For example, the child of pg_basebackup would
            // keep writing WAL files.
            if case .signalled = ending { await end(process.pid) }
            // Processes that were deliberately left running can keep the pipes open indefinitely.
            let patience = min(deadline, SystemTime().now + .seconds(5))
            if await abandoning(by: patience, { await reading.value }) == nil { pipes.giveUp() }
            let texts = await reading.value
            return ProgramResult(ending: ending, output: texts.output, errorOutput: texts.errors)
        }
        let isCancelled = Task.isCancelled
        // A separate task keeps the caller's cancellation from interrupting the cleanup.
        await Task { await terminate(process) }.value
        pipes.giveUp()
        throw isCancelled ? .cancelled(executable: executable) : .timedOut(executable: executable)
    }

    private func start(_ pipes: ProgramPipes) throws(ProgramError) -> ProcessHandle {
        guard let path = Machine.findProgram(executable) else {
            let isThere = executable.contains("/") && FileReading.exists(FilePath(executable))
            let reason = isThere ? "\(Errno(EACCES))" : "there is no such program"
            throw .notStarted(executable: executable, reason: reason)
        }
        do throws(SpawnError) {
            return try DetachedProcess.start(
                path, Array(words.dropFirst()),
                environment: EnvironmentVariables.current.merging(environment) { $1 }, input: pipes.theirInput,
                output: pipes.theirOutput, errorOutput: pipes.theirErrors)
        } catch { throw .notStarted(executable: executable, reason: "\(error.cause)") }
    }

    /// Terminates the process and its descendants with SIGTERM and then SIGKILL.
    private func terminate(_ process: ProcessHandle) async {
        if !process.hasExited {
            kill(-process.pid, SIGTERM)
            _ = await process.waitForExit(by: SystemTime().now + Self.grace)
        }
        await end(process.pid)
    }

    /// Kills all processes of the session and waits for them, so that the caller can safely remove or rewrite their
    /// files.
    private func end(_ session: Int32) async {
        let members = await offPool { () -> [ProcessHandle] in
            ProcessTable.session(session).compactMap { ProcessHandle(pid: $0.pid) }
        }
        for member in members { _ = try? member.send(SIGKILL) }
        let end = SystemTime().now + .seconds(5)
        for member in members { _ = await member.waitForExit(by: end) }
    }
}

extension ProgramResult.Ending {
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
