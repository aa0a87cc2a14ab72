// Verifies that `patroni init --adopt` preserves every setting of the running PostgreSQL server.

import PatroniConfiguration
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The settings of the PostgreSQL server that is being adopted. The new configuration must preserve every setting,
/// except those that the agent deliberately overrides.
struct AdoptedSettings: Sendable {
    /// SQL that returns the server's explicitly set parameters and any errors in its configuration files. Two harmless
    /// errors are excluded: a parameter that the command line overrides, and a valid `hostssl` rule while TLS is off.
    static let query = """
        SELECT pg_catalog.json_build_object(
          'values', (SELECT pg_catalog.json_object_agg(name, value) FROM (\(ExplicitSettings.query)) AS settings),
          'errors', ARRAY(
            SELECT pg_catalog.concat(sourcefile, ':', sourceline, ': ', name || ': ', error)
            FROM pg_catalog.pg_file_settings AS entry WHERE error IS NOT NULL AND NOT EXISTS (
              SELECT FROM pg_catalog.pg_settings WHERE name = entry.name AND source IN ('command line', 'override'))
            UNION ALL
            SELECT pg_catalog.concat(pg_catalog.current_setting('hba_file'), ':', line_number, ': ', error)
            FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL),
          'pg_hba', pg_catalog.current_setting('hba_file'), 'pg_ident', pg_catalog.current_setting('ident_file'));
        """

    /// Settings that are not carried over, because they locate the server and its files or have no effect on a primary.
    private static let settingsNotCarriedOver: Set = [
        "cluster_name", "config_file", "data_directory", "external_pid_file", "hba_file", "hot_standby", "ident_file",
        "listen_addresses", "port", "primary_conninfo", "primary_slot_name", "promote_trigger_file",
        "recovery_min_apply_delay", "stats_temp_directory",
    ]

    /// The result of ``query``.
    let queryResult: JSON

    /// Throws if the new configuration `settings` would lose a setting of the running server. Returns descriptions of
    /// the deliberate changes, which are shown in the plan that the operator confirms.
    func verifyPreserved(in settings: JSONObject) throws(NodeError) -> [String] {
        let errors = queryResult["errors"].stringArray
        guard errors.isEmpty else {
            throw NodeError(
                "cannot adopt the server: its configuration files have entries that are not in effect\n"
                    + errors.map { "  \($0)\n" }.joined()
                    + "HINT: Correct these entries, or restart PostgreSQL to apply them.")
        }
        try rejectRelativeFileReferences(in: settings)
        let dynamic = settings["bootstrap"]?["dcs"]
        let shared = dynamic?["postgresql"]?["parameters"]?.object ?? [:]
        let new = Parameters(shared).merging(Parameters(settings["postgresql"]?["parameters"]?.object ?? [:]))
        let old = Parameters(queryResult["values"]?.object ?? [:])
        // Reject `wal_level = minimal`. The agent starts a stopped server as a standby, and a standby cannot replay WAL
        // of that level.
        guard old["wal_level"] != "minimal" else {
            throw NodeError(
                "cannot adopt the server: wal_level is \"minimal\"\nHINT: Set it to \"replica\", and restart PostgreSQL."
            )
        }
        var changes: [String] = []
        for (name, value) in old.sorted where !Self.settingsNotCarriedOver.contains(name.lowercased()) {
            // The Unicode replacement character (U+FFFD) shows that the original value was not valid UTF-8. Such a
            // value has not been preserved.
            if new[name] == value, !value.unicodeScalars.contains("\u{FFFD}") { continue }
            if name.lowercased() == "synchronous_standby_names" {
                changes += try describeSynchronousStandbyNamesChange(
                    value,
                    isSynchronousMode: InitialReplicationMode(setting: dynamic?["synchronous_mode"]) == .synchronous)
            } else if AgentControlledParameter.isControlled(name) {
                // Do not report that `wal_keep_size` is raised from zero, because zero is PostgreSQL's default and not
                // the operator's choice.
                if name == "wal_keep_size", value == "0" { continue }
                changes.append("raise \(name) (currently \(value)) to the value required for replication")
            } else if !name.hasPrefix("ssl") || old["ssl"] == "on" {
                throw NodeError(
                    """
                    cannot adopt the server: parameter "\(name)" cannot be carried over to the cluster's \
                    configuration\n
                    """
                        + "HINT: Remove it from the server's configuration, reload PostgreSQL, and set it again after "
                        + "the adoption.")
            }
        }
        return changes + (old["ssl"] == "on" ? [] : ["enable TLS with a certificate signed by the cluster's CA"])
    }

    private func describeSynchronousStandbyNamesChange(_ value: String, isSynchronousMode: Bool) throws(NodeError)
        -> [String]
    {
        if value.isEmpty { return [] }
        guard isSynchronousMode else {
            throw NodeError(
                """
                cannot adopt the server: synchronous_standby_names is set, but the new cluster would use asynchronous \
                replication\n
                """
                    + "HINT: Use --synchronous to let the cluster choose synchronous standbys among its members, or "
                    + "clear the parameter first.")
        }
        return [
            """
            replace synchronous_standby_names (currently \(value)); commits are asynchronous until a second node joins
            """
        ]
    }

    /// Rejects relative file references in authentication rules. The agent writes the rules to the data directory,
    /// where they would refer to different files.
    private func rejectRelativeFileReferences(in settings: JSONObject) throws(NodeError) {
        let data = FilePath(settings["postgresql"]?["data_dir"]?.string ?? "")
        for key in ["pg_hba", "pg_ident"] {
            let file = FilePath(queryResult[key]?.string ?? "")
            guard file.removingLastComponent() != data else { continue }
            for line in (settings["postgresql"]?[key]).stringArray where Self.hasRelativeReference(line) {
                throw NodeError(
                    "cannot adopt the server: \"\(file)\" refers to another file by a relative path: \(line)\n"
                        + "HINT: Replace the reference with the contents of that file, and reload PostgreSQL.")
            }
        }
    }

    private static func hasRelativeReference(_ line: String) -> Bool {
        let tokens = line.split { $0.isWhitespace || $0 == "," }.prefix { !$0.hasPrefix("#") }
        func isRelative(_ path: Substring) -> Bool { !path.drop { $0 == "\"" }.hasPrefix("/") }
        if let first = tokens.first, ["include", "include_if_exists", "include_dir"].contains(first) {
            return tokens.dropFirst().first.map(isRelative) ?? false
        }
        return tokens.contains { $0.hasPrefix("@") && isRelative($0.dropFirst()) }
    }
}
