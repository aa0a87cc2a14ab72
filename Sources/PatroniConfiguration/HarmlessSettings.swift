// Selects the values of a configuration that can be shown without credentials.

import PatroniSupport

/// A value is shown only if it is known not to be a secret. Names are always shown.
package enum HarmlessSettings {
    /// The replacement of every other value.
    package static let mask = "***"

    /// The top-level sections in which every value is harmless.
    private static let sections: Set<String> = [
        "tags", "slots", "ignore_slots", "removed_members", "citus", "log", "watchdog", "fencer", "flight_record",
        "kubernetes", "virtual_ip", "certificate", "embedded", RotationRecord.key,
    ]
    /// The last components of the declared settings whose text is harmless.
    private static let settingNames: Set<String> = [
        "scope", "name", "site", "namespace", "listen", "connect_address", "proxy_address", "host", "hosts", "port",
        "srv", "srv_suffix", "dc", "username", "allowlist", "certfile", "keyfile", "cafile", "cacert", "cert",
        "sslmode",
        "sslcert", "sslrootcert", "channel_binding", "data_dir", "config_dir", "bin_dir", "work_dir", "directory",
        "pgpass", "database", "custom_conf", "pooler_config", "method", "initdb", "create_replica_methods",
        "primary_slot_name", "recovery_min_apply_delay", "repository", "stanza",
    ]
    private static let ruleFiles = ["pg_hba", "pg_ident"].flatMap(ServerRole.variants)

    private static let parameterSections = ServerRole.variants(of: "parameters") + ["recovery_conf"]
    /// The PostgreSQL parameters whose text is harmless, by name or by the start or end of their name.
    private static let parameterNames: Set<String> = [
        "archive_library", "archive_mode", "client_encoding", "cluster_name", "datestyle", "dynamic_shared_memory_type",
        "huge_pages", "io_method", "listen_addresses", "password_encryption", "primary_slot_name", "search_path",
        "synchronized_standby_slots", "synchronous_commit", "synchronous_standby_names", "timezone",
    ]
    private static let parameterPrefixes = [
        "default_", "lc_", "log_", "recovery_target", "track_", "wal_", "auto_explain.", "pg_stat_statements.",
        "pgaudit.",
    ]
    private static let parameterSuffixes = ["_directories", "_file", "_libraries", "_protocol_version"]

    /// Returns a local or dynamic configuration with every value masked that could be a secret.
    package static func masking(_ configuration: JSONObject) -> JSONObject {
        masking(.object(configuration), at: []).object ?? [:]
    }

    /// Returns the value of a PostgreSQL parameter, or the mask.
    package static func masking(_ value: String, ofParameter name: String) -> String {
        isHarmless(value, forParameter: name.lowercased()) ? value : mask
    }

    /// Returns the texts that ``masking(_:)`` replaces.
    static func maskedTexts(in configuration: JSONObject) -> [String] {
        var texts: [String] = []
        _ = masking(.object(configuration), at: []) { texts.append($0) }
        return texts
    }

    /// Returns an error if a client writes a value back that it has read masked.
    static func maskProblems(in configuration: JSONObject) -> [String] {
        configuration.leaves.filter { $0.value == .string(mask) || $0.value.array?.contains(.string(mask)) == true }.map
        {
            "invalid value \"\(mask)\" for setting \"\($0.path)\". HINT: Read the configuration with credentials."
        }
    }

    private static func masking(_ json: JSON, at path: [String], onMask: (String) -> Void = { _ in }) -> JSON {
        switch json {
        case .object(let object):
            let path = path == ["bootstrap", "dcs"] ? [] : path
            return .object(
                JSONObject(object.pairs.map { ($0.key, masking($0.value, at: path + [$0.key], onMask: onMask)) }))
        case .array(let values): return .array(values.map { masking($0, at: path, onMask: onMask) })
        case .null, .bool: return json
        case .string, .int, .double:
            let text = json.string ?? json.text()
            if text.isEmpty || isHarmless(text, at: path) { return json }
            onMask(text)
            return .string(mask)
        }
    }

    private static func isHarmless(_ text: String, at path: [String]) -> Bool {
        if path.count > 2, path[0] == "postgresql", parameterSections.contains(path[1]) {
            return isHarmless(text, forParameter: path[2...].joined(separator: ".").lowercased())
        }
        if let first = path.first, sections.contains(first) || Schema.legacyDynamicNames.values.contains(first) {
            return true
        }
        let path = path.starts(with: ["bootstrap", "initdb"]) ? Array(path[...1]) : path
        let key = path.joined(separator: ".")
        guard let name = path.last, let setting = Schema.dynamicSettingsByPath[key] ?? Schema.localSettingsByPath[key]
        else { return false }
        switch setting.valueType {
        case .boolean, .integer, .choice: return true
        // The options and comments of a rule can contain an LDAP password or a RADIUS secret.
        case _ where ruleFiles.contains(name): return !text.contains { "=#".contains($0) }
        default: return settingNames.contains(name) && !text.contains("@")
        }
    }

    /// Any name with a dot can be defined by an application, and can hold a numeric secret too.
    private static func isHarmless(_ text: String, forParameter name: String) -> Bool {
        if ["", "on", "off", "true", "false"].contains(text.lowercased()) { return true }
        if name.contains(".") { return parameterPrefixes.contains { $0.hasSuffix(".") && name.hasPrefix($0) } }
        let unit = text.drop { "-0123456789. ".contains($0) }
        return ["", "B", "kB", "MB", "GB", "TB", "us", "ms", "s", "min", "h", "d"].contains(unit)
            || parameterNames.contains(name)
            || parameterPrefixes.contains(where: name.hasPrefix) || parameterSuffixes.contains(where: name.hasSuffix)
    }
}
