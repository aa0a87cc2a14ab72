// What a version of PostgreSQL offers, by its own account: settings with their defaults, and extensions.

import PatroniCore
import PatroniPlatform

struct VersionOffer: Sendable, Hashable {
    /// Setting → default.
    var defaults: [String: String] = [:]
    var extensions: Set<String> = []

    /// For a server in single-user mode, where a query is one line.
    static let query =
        "SELECT 'setting ' || name || '=' || coalesce(boot_val, '') FROM pg_settings WHERE context <> 'internal' "
        + "UNION ALL SELECT 'extension ' || name FROM pg_available_extensions"

    /// Reads what a server in single-user mode prints: `1: ?column? = "setting work_mem=4096"   (typeid = …`.
    init(singleUserOutput text: String) {
        for line in text.split(separator: "\n") {
            guard let begin = line.firstRange(of: " = \""), let end = line.ranges(of: "\"\t(typeid = ").last,
                begin.upperBound <= end.lowerBound
            else { continue }
            let value = line[begin.upperBound..<end.lowerBound]
            if value.hasPrefix("extension ") { extensions.insert(String(value.dropFirst(10))) }
            guard value.hasPrefix("setting "), let equals = value.firstIndex(of: "=") else { continue }
            defaults[String(value[..<equals].dropFirst(8))] = String(value[value.index(after: equals)...])
        }
    }

    init(defaults: [String: String] = [:], extensions: Set<String> = []) {
        self.defaults = defaults
        self.extensions = extensions
    }

    /// Names under which PostgreSQL still accepts a setting that it has renamed.
    private static let renamed: Set<String> = ["force_parallel_mode", "ssl_ecdh_curve"]

    func has(_ setting: String) -> Bool {
        // Whatever has a point in its name is an extension's.
        setting.contains(".") || Self.renamed.contains(setting.lowercased())
            || defaults.keys.contains { $0.lowercased() == setting.lowercased() }
    }

    /// `name old → new`, where the default of a setting that is not set is another one here. Places of files and the like
    /// depend on how PostgreSQL was built.
    func changedDefaults(from old: [String: String]) -> [String] {
        old.keys.sorted().compactMap { name in
            guard let was = old[name], let now = defaults[name], was != now, !was.isEmpty, !now.isEmpty,
                !was.contains("/"), !now.contains("/")
            else { return nil }
            return "\(name) \(was) → \(now)"
        }
    }
}
