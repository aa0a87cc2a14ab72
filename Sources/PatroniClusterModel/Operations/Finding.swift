// The result of one check before or during a cluster operation.

package struct Finding: Error, Sendable, Hashable {
    package enum Severity: String, Sendable, Hashable, CaseIterable {
        case ok = "ok"
        /// The operation can proceed, but the operator should be informed.
        case notice
        /// The operation would fail or cause damage.
        case blocking = "obstacle"
    }

    package var severity: Severity
    /// The fact, without a full stop.
    package var message: String
    /// The remedy, as complete sentences.
    package var hint: String?

    package init(_ severity: Severity, _ message: String, hint: String? = nil) {
        (self.severity, self.message, self.hint) = (severity, message, hint)
    }

    /// The message and the hint on one line, for logs and reports.
    package var text: String { hint.map { "\(message). HINT: \($0)" } ?? message }
    /// The message, and the hint on a line of its own, for the error of a command.
    package var multilineText: String { hint.map { "\(message)\nHINT: \($0)" } ?? message }

    /// Returns the finding with a second remedy. `alternative` continues the sentence "Alternatively, …".
    package func suggesting(_ alternative: String) -> Finding {
        Finding(severity, message, hint: "\(hint ?? "Fix the problem.") Alternatively, \(alternative).")
    }
}
