// The results, errors and output modes of a ``ProgramRun``.

import PatroniSupport

/// How a program ended, and what it wrote.
package struct ProgramResult: Sendable, Hashable {
    package enum Ending: Sendable, Hashable, CustomStringConvertible {
        case exited(Int32)
        case signalled(Int32)

        package var description: String {
            switch self {
            case .exited(let code): "exit code \(code)"
            case .signalled(let signal): "signal \(signal)"
            }
        }
    }

    package var ending: Ending
    /// Empty unless captured; of long output the beginning is kept.
    package var output: String
    package var errorOutput: String

    package init(ending: Ending, output: String, errorOutput: String) {
        (self.ending, self.output, self.errorOutput) = (ending, output, errorOutput)
    }

    package var isSuccess: Bool { ending == .exited(0) }

    /// The line that says what was wrong, for a message in one line: the last one marked as an error, else the last.
    package var complaint: String {
        let lines = errorOutput.split(whereSeparator: \.isNewline).map {
            Redaction.text(String($0.drop(while: \.isWhitespace).dropLast(while: \.isWhitespace)))
        }
        let marked = lines.last { line in ["error:", "fatal:", "FATAL:", "PANIC:"].contains { line.contains($0) } }
        // A hint ("Try … --help") doesn't say what was wrong.
        return marked ?? lines.last { !$0.isEmpty && !$0.contains("hint: ") } ?? ending.description
    }
}

/// A program that gave no result.
package enum ProgramError: Error, Sendable, Hashable, CustomStringConvertible {
    /// It could not be started.
    case notStarted(executable: String, reason: String)
    /// It was still running at the deadline and has been ended with everything it had started.
    case timedOut(executable: String)
    /// The task was cancelled; the program has been ended with everything it had started.
    case cancelled(executable: String)

    package var description: String {
        switch self {
        case .notStarted(let executable, let reason): "could not run \(executable): \(reason)"
        case .timedOut(let executable): "\(executable) did not end in time and was stopped"
        case .cancelled(let executable): "\(executable) was cancelled"
        }
    }
}

/// Where a program's output goes.
package enum ProgramOutput: Sendable, Hashable {
    /// Into the result, up to so many bytes of each stream; the rest is read and dropped.
    case captured(limit: Int)
    /// To the agent's own standard output and error, as Patroni does with long-running tools and callbacks.
    case inherited
    /// Captured, and also copied to the agent's standard output and error while the program runs.
    case relayed(limit: Int)

    package static let captured = ProgramOutput.captured(limit: 256 * 1024)
    package static let relayed = ProgramOutput.relayed(limit: 256 * 1024)
}
