// The hint that a member appends to a message if it must be reinitialized.

/// The text that marks a message as advice to reinitialize the member from a new base backup of the leader.
package enum ReinitAdvice {
    package static let marker = "(patronictl reinit)"
}
