// The oldest supported PostgreSQL version.

/// Versions before PostgreSQL 13 are not supported, because many of the queries and settings have different names or
/// effects there (HA-404).
package enum OldestSupportedVersion {
    static let major = 13

    /// Returns the reason why this major version is not supported, or nil if it is.
    package static func unsupportedReason(_ version: Int) -> String? {
        if version >= major { return nil }
        return "PostgreSQL \(version) is not supported: version \(major) or later is required"
    }
}
