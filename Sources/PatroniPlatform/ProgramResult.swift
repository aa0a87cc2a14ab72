// The results, errors and output modes of a ``ProgramRun``.

import PatroniSupport

/// The exit status and output of a subprocess.
package struct ProgramResult: Sendable, Hashable {
    package enum Termination: Sendable, Hashable, CustomStringConvertible {
        case exited(Int32)
        case signalled(Int32)

        /// The exit code, or the negated number of the signal.
        package var status: Int32 {
            switch self {
            case .exited(let code): code
            case .signalled(let signal): -signal
            }
        }

        package var description: String {
            switch self {
            case .exited(let code): "exit code \(code)"
            case .signalled(let signal): "signal \(signal)"
            }
        }
    }

    package var termination: Termination
    /// The standard output, which is empty unless it was captured. Long output is truncated at the end.
    package var output: String
    package var errorOutput: String
    /// False if the streams were still open, or not fully read, a few seconds after the exit.
    package var isOutputComplete = true

    package init(termination: Termination, output: String, errorOutput: String) {
        (self.termination, self.output, self.errorOutput) = (termination, output, errorOutput)
    }

    package var isSuccess: Bool { termination == .exited(0) }

    /// A one-line error message. It is the last stderr line that contains a marker such as `error:` or `FATAL:`. If no
    /// line has a marker, it is the last line that is not a hint.
    package var errorSummary: String {
        let lines = errorOutput.split(whereSeparator: \.isNewline).map {
            Redaction.redactText(String($0.drop(while: \.isWhitespace).dropLast(while: \.isWhitespace)))
        }
        let marked = lines.last { line in ["error:", "fatal:", "FATAL:", "PANIC:"].contains { line.contains($0) } }
        // Hint lines such as "Try … --help" do not describe the error.
        return marked ?? lines.last { !$0.isEmpty && !$0.contains("hint: ") } ?? termination.description
    }
}

/// The reason why a subprocess produced no result.
package enum ProgramError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The subprocess could not be started.
    case notStarted(executable: String, reason: String)
    /// The process was still running at the deadline and was terminated with its descendants.
    case timedOut(executable: String)
    /// The task was cancelled, and the process was terminated with its descendants.
    case cancelled(executable: String)

    package var description: String {
        switch self {
        case .notStarted(let executable, let reason): "could not run \"\(executable)\": \(reason)"
        case .timedOut(let executable): "\"\(executable)\" timed out and was terminated"
        case .cancelled(let executable): "\"\(executable)\" was cancelled"
        }
    }
}

/// The destination of a subprocess's output.
package enum ProgramOutput: Sendable, Hashable {
    /// The result contains up to `limit` bytes of each stream. The rest is read and discarded.
    case captured(limit: Int)
    /// The process writes to the agent's standard output and error, as long-running tools and callbacks do in Patroni.
    case inherited
    /// The output is captured and also copied to the agent's standard output and error while the process runs.
    case capturedAndForwarded(limit: Int)

    package static let captured = ProgramOutput.captured(limit: 256 * 1024)
    package static let capturedAndForwarded = ProgramOutput.capturedAndForwarded(limit: 256 * 1024)
}
