// The hint that a member appends to a message if it must be reinitialized.

/// Stands in what an agent says where nothing but a new copy of the leader's data helps.
package enum CopyAdvice {
    package static let mark = "(patronictl reinit)"
}
