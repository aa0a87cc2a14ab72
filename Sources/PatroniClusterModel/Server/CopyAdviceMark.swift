// The hint that a member appends to a message if it must be reinitialized.

/// The marker that identifies messages about problems that only a new base backup of the leader can fix.
package enum ReinitAdvice {
    package static let marker = "(patronictl reinit)"
}
