// Determines whether a running replica needs a reload or a restart to follow the desired upstream (HA-254 to HA-260).

import SystemPackage

/// The action required to make a running server follow its upstream.
enum RequiredRecoveryAction: Sendable, Hashable {
    case none
    /// Write the configuration and reload.
    case reload(because: [String])
    /// Write the configuration and restart.
    case restart(because: [String])

    var reasons: [String] {
        switch self {
        case .none: []
        case .reload(let reasons), .restart(let reasons): reasons
        }
    }
}

/// The recovery settings that a running server reports.
struct RunningRecoverySettings: Sendable, Equatable {
    /// Rows of pg_settings for the recovery settings.
    var parameters: [RunningParameter]
    /// The running WAL receiver, which might still use older values than pg_settings shows.
    var receiver: Receiver?
    var hasStandbySignal: Bool
    /// The contents of the passfile named in `primary_conninfo`, or nil if it cannot be read.
    var passfileContents: String?

    struct Receiver: Sendable, Equatable {
        var conninfo: String
        var slotName: String?
    }
}

extension RecoveryConfiguration {
    /// The recovery settings whose running and desired values are compared. The other recovery settings matter only at
    /// the end of recovery.
    static let comparedSettings = ParameterRule.recoverySettings.map(\.name).filter {
        $0 != "recovery_target_inclusive" && $0 != "recovery_target_action"
    }

    /// The recovery settings that an operator can define in a file that the agent does not manage. The agent overrides
    /// such a setting only if its own configuration also defines it (HA-257).
    private static let externallyConfigurableSettings: Set<String> = [
        "archive_cleanup_command", "promote_trigger_file", "recovery_end_command", "recovery_min_apply_delay",
        "restore_command",
    ]

    /// Returns whether the server needs a reload or a restart to apply the desired recovery settings. Pass
    /// `isFirstCheck` if the agent has just found PostgreSQL already running, to force one rewrite of the configuration
    /// (HA-260).
    static func requiredChange(
        to desired: RecoverySettings, from running: RunningRecoverySettings, _ server: LocalServer, isFirstCheck: Bool
    ) -> RequiredRecoveryAction {
        guard running.hasStandbySignal else { return .restart(because: ["standby.signal is missing"]) }
        var reload: [String] =
            isFirstCheck
            ? ["PostgreSQL was already running when the agent started, so its settings might be out of date"] : []
        var restart: [String] = []
        for row in running.parameters where comparedSettings.contains(row.name.lowercased()) {
            guard !isConfiguredExternally(row, desired, server),
                let difference = difference(row, desired, running, server)
            else {
                continue
            }
            if row.needsRestart { restart.append(difference) } else { reload.append(difference) }
        }
        if !restart.isEmpty { return .restart(because: restart) }
        return reload.isEmpty ? .none : .reload(because: reload)
    }

    private static func isConfiguredExternally(
        _ row: RunningParameter, _ desired: RecoverySettings, _ server: LocalServer
    ) -> Bool {
        guard externallyConfigurableSettings.contains(row.name), desired.parameters[row.name] == nil else {
            return false
        }
        return row.sourceFile != server.files.mainConfigurationFile.string
            && row.sourceFile != server.files.autoConfFile.string
    }

    private static func difference(
        _ row: RunningParameter, _ desired: RecoverySettings, _ running: RunningRecoverySettings, _ server: LocalServer
    ) -> String? {
        switch row.name {
        case "primary_conninfo": return conninfoDifference(row.setting, desired.upstream, running, server)
        case "primary_slot_name":
            guard desired.upstream != nil else { return nil }
            let current = running.receiver.map { $0.slotName ?? "" } ?? row.setting
            let slot = desired.parameters[row.name] ?? ""
            return current == slot ? nil : "primary_slot_name is '\(current)', expected '\(slot)'"
        case "recovery_min_apply_delay":
            let delay = desired.parameters[row.name] ?? "0"
            return ParameterText.areEqual(row.setting, delay, type: "integer", unit: "ms")
                ? nil : "\(row.name) is '\(row.setting)', expected '\(delay)'"
        default:
            let value = desired.parameters[row.name] ?? ""
            return row.setting == value ? nil : "\(row.name) is '\(row.setting)', expected '\(value)'"
        }
    }

    private static func conninfoDifference(
        _ setting: String, _ desired: ConnectionString?, _ running: RunningRecoverySettings, _ server: LocalServer
    ) -> String? {
        guard let desired else {
            return setting.isEmpty ? nil : "primary_conninfo is set, but there is no upstream server"
        }
        if setting.isEmpty { return "primary_conninfo is empty" }
        guard let written = ConnectionString(parsing: setting) else { return "primary_conninfo could not be parsed" }
        var current = written
        if let receiver = running.receiver, let live = ConnectionString(parsing: receiver.conninfo) {
            current = live
            // The WAL receiver masks its passwords and always reports `replication` as its database.
            for keyword in ["dbname", "password", "sslpassword"] { current[keyword] = written[keyword] }
        }
        if current["passfile"] != nil, current["password"] == nil, let password = desired["password"] {
            guard let passfile = running.passfileContents, Passfile.matches(passfile, desired) else {
                return "the password file for primary_conninfo is out of date"
            }
            current["password"] = password
        }
        for (keyword, value) in desired.parameters.sorted(by: { $0.key < $1.key }) {
            // Servers before version 17 ignore `dbname` in `primary_conninfo` (HA-258).
            if keyword == "dbname", server.version < 170_000 { continue }
            let actual = current[keyword] ?? libpqDefaults[keyword]
            if actual != value {
                return keyword.hasSuffix("password")
                    ? "primary_conninfo has an outdated \(keyword)"
                    : "primary_conninfo has \(keyword)=\(actual ?? ""), expected \(value)"
            }
        }
        return nil
    }

    /// libpq's default values for omitted keywords. They are filled in before comparing, so that omitting a default
    /// from `primary_conninfo` does not count as a difference.
    private static let libpqDefaults = [
        "sslmode": "prefer", "gssencmode": "prefer", "channel_binding": "prefer", "sslnegotiation": "postgres",
    ]
}
