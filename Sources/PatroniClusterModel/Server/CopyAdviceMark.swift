// The phrase by which members of all releases report that they must be reinitialized.

/// Stands in what an agent says where nothing but a new copy of the leader's data helps.
package enum CopyAdvice {
    package static let mark = "(patronictl reinit)"
}
