// The hint that a member appends to a message if it must be reinitialized.

/// Recognizes and describes problems that only a new base backup of the leader can fix.
package enum ReinitAdvice {
    package static let marker = "(patronictl reinit)"
}
