// The settings, defaults, extensions and collations that a PostgreSQL version reports.

import PatroniPlatform

struct VersionCapabilities: Sendable, Hashable {
    /// The default value of each setting.
    var settingDefaults: [String: String] = [:]
    /// The default version of each available extension.
    var extensionVersions: [String: String] = [:]

    /// The library version of each collation provider.
    var collationVersions: [String: String] = [:]

    static let collationQuery =
        "SELECT CASE collprovider WHEN 'i' THEN 'ICU' ELSE 'libc' END AS provider, "
        + "max(pg_collation_actual_version(oid)) AS version FROM pg_collation "
        + "WHERE collname IN ('und-x-icu', 'en_US.utf8') GROUP BY 1"

    /// The query for a server in single-user mode, where a statement must be on one line.
    static let query =
        "SELECT 'setting ' || name || '=' || coalesce(boot_val, '') FROM pg_settings WHERE context <> 'internal' "
        + "UNION ALL SELECT 'extension ' || name || '=' || coalesce(default_version, '') FROM pg_available_extensions "
        + "UNION ALL SELECT 'collation ' || provider || '=' || version FROM (\(collationQuery)) AS providers"

    /// Parses the output of a server in single-user mode: `1: ?column? = "setting work_mem=4096"   (typeid = …`.
    init(singleUserOutput text: String) {
        for line in text.split(separator: "\n") {
            guard let begin = line.firstRange(of: " = \""), let end = line.ranges(of: "\"\t(typeid = ").last,
                begin.upperBound <= end.lowerBound
            else { continue }
            let value = line[begin.upperBound..<end.lowerBound]
            guard let equals = value.firstIndex(of: "=") else { continue }
            let text = String(value[value.index(after: equals)...])
            if value.hasPrefix("extension ") { extensionVersions[String(value[..<equals].dropFirst(10))] = text }
            if value.hasPrefix("collation ") { collationVersions[String(value[..<equals].dropFirst(10))] = text }
            if value.hasPrefix("setting ") { settingDefaults[String(value[..<equals].dropFirst(8))] = text }
        }
    }

    /// Returns `name old → new` for each setting whose default has changed. Paths are ignored, because they depend on
    /// how PostgreSQL was built.
    func changedDefaults(from old: [String: String]) -> [String] {
        old.keys.sorted().compactMap { name in
            guard let oldValue = old[name], let newValue = settingDefaults[name], oldValue != newValue,
                !oldValue.isEmpty,
                !newValue.isEmpty,
                !oldValue.contains("/"), !newValue.contains("/")
            else { return nil }
            return "\(name) \(oldValue) → \(newValue)"
        }
    }
}
