// The error that the operations of a job throw.

/// The failure of a job, with a one-line explanation for the operator.
package struct JobFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package var explanation: String
    package init(_ explanation: String) { self.explanation = explanation }
    package var description: String { explanation }
}
