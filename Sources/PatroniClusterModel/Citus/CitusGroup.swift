// The numbers of a Citus cluster's groups.

/// Each group is a cluster of its own: one primary, its standbys, keys of their own in the store.
package enum CitusGroup {
    /// The group that clients speak to, and that knows where all others are.
    package static let coordinator = 0

    /// As a group is written in paths and labels; nil for anything else that may stand there (DCS-060).
    package static func number(_ text: some StringProtocol) -> Int? {
        Int(text).flatMap { $0 >= 0 && String($0) == text ? $0 : nil }
    }
}
