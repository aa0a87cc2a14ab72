// Group numbers of a Citus cluster.

/// Each Citus group is a separate HA cluster with one primary, its replicas and its own keys in the DCS.
package enum CitusGroup {
    /// The group that clients connect to and that stores the addresses of all other groups.
    package static let coordinator = 0

    /// Parses a group number from a DCS path or label. Returns nil unless the text is a canonical non-negative integer
    /// (DCS-060).
    package static func parseGroupNumber(_ text: some StringProtocol) -> Int? {
        Int(text).flatMap { $0 >= 0 && String($0) == text ? $0 : nil }
    }
}
