// The PostgreSQL settings that depend on the member's role (NEXT-055 to NEXT-059).

import PatroniSupport

/// A role with settings of its own. The raw value is the suffix of their names, as in `pg_hba_replica`.
package enum ServerRole: String, Sendable, CaseIterable {
    case primary, replica
    case standbyLeader = "standby_leader"

    /// Returns `key`, followed by its variant for each role.
    package static func variants(of key: String) -> [String] { [key] + allCases.map { $0.variant(of: key) } }

    package func variant(of key: String) -> String { "\(key)_\(rawValue)" }
}

package struct RoleOverrides: Sendable, Equatable {
    /// The keys in the `postgresql` section that hold the lines of a file.
    package static let fileKeys = ["pg_hba", "pg_ident", "pg_hosts"]

    fileprivate let parameters: JSONObject
    fileprivate let hbaLines: [String]?
    fileprivate let identLines: [String]?
    fileprivate let hostsLines: [String]?

    /// Returns nil if the role overrides nothing.
    init?(_ role: ServerRole, _ reader: SettingsReader) {
        let configured = reader.mapping(role.variant(of: "postgresql.parameters")).pairs
        parameters = JSONObject(
            configured.filter { !AgentControlledParameter.isControlled($0.key) && !$0.value.isNull }.map {
                ($0.key, $0.value)
            })
        hbaLines = reader.lines(role.variant(of: "postgresql.pg_hba"))
        identLines = reader.lines(role.variant(of: "postgresql.pg_ident"))
        hostsLines = reader.lines(role.variant(of: "postgresql.pg_hosts"))
        if parameters.isEmpty, hbaLines == nil, identLines == nil, hostsLines == nil { return nil }
    }

    /// Returns a warning for each parameter in `tree` that cannot depend on the role (NEXT-056).
    static func protectedParameterWarnings(in tree: JSONObject) -> [String] {
        ServerRole.allCases.flatMap { tree.value($0.variant(of: "postgresql.parameters"))?.object?.keys ?? [] }
            .filter(AgentControlledParameter.isControlled)
            .map { "Role-based config attempted to override protected parameter '\($0)', ignoring" }
    }

    /// Returns a warning for each file that would keep the previous role's lines after a role change (NEXT-057).
    static func missingListWarnings(local: JSONObject, dynamic: JSONObject) -> [String] {
        func lines(_ path: String) -> [JSON]? { (local.value(path) ?? dynamic.value(path))?.array }
        return fileKeys.compactMap { key in
            let base = "postgresql.\(key)"
            let missing = ServerRole.allCases.filter { (lines($0.variant(of: base)) ?? lines(base) ?? []).isEmpty }
            guard missing != ServerRole.allCases, let role = missing.first,
                role != .standbyLeader || dynamic["standby_cluster"] != nil
            else { return nil }
            return """
                \(key).conf keeps the lines of the previous role if this member becomes a \(role.rawValue). HINT: Add \
                lines to "\(role.variant(of: base))".
                """
        }
    }
}

extension PostgresSettings {
    /// Returns the settings for a server in `role`. An uninitialized server has no role.
    package func applyingOverrides(for role: ServerRole?) -> PostgresSettings {
        guard let overrides = role.flatMap({ roleOverrides[$0] }) else { return self }
        var settings = self
        for (name, value) in overrides.parameters.pairs {
            settings.parameters[parameters.keys.first { $0.lowercased() == name.lowercased() } ?? name] = value
        }
        settings.hbaLines = overrides.hbaLines ?? hbaLines
        settings.identLines = overrides.identLines ?? identLines
        settings.hostsLines = overrides.hostsLines ?? hostsLines
        return settings
    }
}

extension JSONObject {
    /// The entries of `postgresql.parameters` and of its variants for each role.
    package var postgresParameters: [(section: String, name: String, value: JSON)] {
        ServerRole.variants(of: "postgresql.parameters").flatMap { section in
            (value(section)?.object ?? [:]).pairs.map { (section, $0.key, $0.value) }
        }
    }
}
