// The PostgreSQL parameters that must be equal on all members and are therefore taken only from the DCS (CFG-234 to
// CFG-248).

import PatroniClusterModel
import PatroniSupport

/// A PostgreSQL parameter that the agent controls, with its default and its allowed values.
package struct AgentControlledParameter: Sendable {
    enum AllowedValues: Sendable {
        /// Only the agent sets this parameter. Any value in the dynamic configuration is rejected.
        case setOnlyByAgent
        case oneOf([String])
        case boolean
        case mustBeOn
        case atLeast(Int64, unit: String?)
    }

    package let name: String
    /// The default, or nil if the parameter is not set by default.
    package let defaultValue: JSON?
    let allowedValues: AllowedValues

    package static let all: [AgentControlledParameter] = [
        .init(name: "listen_addresses", defaultValue: nil, allowedValues: .setOnlyByAgent),
        .init(name: "port", defaultValue: nil, allowedValues: .setOnlyByAgent),
        .init(name: "cluster_name", defaultValue: nil, allowedValues: .setOnlyByAgent),
        .init(
            name: "wal_level", defaultValue: "hot_standby",
            allowedValues: .oneOf(["hot_standby", "replica", "logical"])),
        .init(name: "hot_standby", defaultValue: "on", allowedValues: .mustBeOn),
        .init(name: "max_connections", defaultValue: 100, allowedValues: .atLeast(25, unit: nil)),
        .init(name: "max_wal_senders", defaultValue: 10, allowedValues: .atLeast(3, unit: nil)),
        .init(name: "wal_keep_segments", defaultValue: nil, allowedValues: .atLeast(1, unit: nil)),
        .init(name: "wal_keep_size", defaultValue: nil, allowedValues: .atLeast(16, unit: "MB")),
        .init(name: "max_prepared_transactions", defaultValue: 0, allowedValues: .atLeast(0, unit: nil)),
        // The agent sets no default for this parameter, because PostgreSQL's default differs between versions.
        .init(name: "max_locks_per_transaction", defaultValue: nil, allowedValues: .atLeast(32, unit: nil)),
        .init(name: "track_commit_timestamp", defaultValue: "off", allowedValues: .boolean),
        .init(name: "max_replication_slots", defaultValue: 10, allowedValues: .atLeast(4, unit: nil)),
        .init(name: "max_worker_processes", defaultValue: 8, allowedValues: .atLeast(2, unit: nil)),
        .init(name: "wal_log_hints", defaultValue: "on", allowedValues: .boolean),
    ]

    package static func isControlled(_ name: String) -> Bool { lookUp(name: name) != nil }

    private static func lookUp(name: String) -> AgentControlledParameter? {
        let lowered = name.lowercased()
        return all.first { $0.name == lowered }
    }

    /// The default that is shown in the warning about a rejected value.
    private var displayedDefault: String {
        switch name {
        case "wal_keep_segments": "8"
        case "wal_keep_size": "128MB"
        case "max_locks_per_transaction": "64"
        default: defaultValue?.pythonText ?? "None"
        }
    }

    /// Returns the value to use, or nil if `value` is not allowed.
    private func validatedValue(_ value: JSON) -> JSON? {
        switch allowedValues {
        case .setOnlyByAgent: return nil
        case .oneOf(let words):
            guard let text = value.string, words.contains(text.lowercased()) else { return nil }
            return value
        case .boolean:
            guard Tags.parseBoolean(value) != nil else { return nil }
            return value
        case .mustBeOn:
            guard Tags.parseBoolean(value) == true else { return nil }
            return value
        case .atLeast(let least, let unit):
            guard let number = SettingNumberParser.integer(value, unit: unit), number >= least else { return nil }
            return SettingNumberParser.integer(value).map(JSON.int) ?? value
        }
    }

    /// Returns the controlled parameters with defaults filled in, and a warning for each rejected value (CFG-022).
    package static func validatedValues(in parameters: JSONObject) -> (values: JSONObject, warnings: [String]) {
        var values = JSONObject(all.compactMap { parameter in parameter.defaultValue.map { (parameter.name, $0) } })
        var warnings: [String] = []
        for (name, value) in parameters.pairs {
            guard let parameter = lookUp(name: name), !value.isNull else { continue }
            if let accepted = parameter.validatedValue(value) {
                values[parameter.name] = accepted
            } else {
                warnings.append(
                    "postgresql parameter \(name)=\(value.pythonText) failed validation, defaulting to"
                        + " \(parameter.displayedDefault)")
            }
        }
        return (values, warnings)
    }
}
