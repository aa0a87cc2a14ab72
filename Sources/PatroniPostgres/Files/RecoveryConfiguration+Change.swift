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

    /// `isFirstCheck` is true if the agent found the server running (HA-260). No reason contains a password.
    static func requiredChange(
        to desired: RecoverySettings, from running: RunningRecoverySettings, _ server: LocalServer, isFirstCheck: Bool
    ) -> RequiredRecoveryAction {
        guard running.hasStandbySignal else { return .restart(because: ["standby.signal is missing"]) }
        let comparison = RecoveryComparison(desired: desired, running: running, server: server)
        let rows = running.parameters.filter { comparedSettings.contains($0.name) }
        let restartReasons = rows.filter(\.needsRestart).compactMap(comparison.mismatch)
        guard restartReasons.isEmpty else { return .restart(because: restartReasons) }
        let reasons = rows.compactMap(comparison.mismatch) + (isFirstCheck ? ["PostgreSQL was already running"] : [])
        return reasons.isEmpty ? .none : .reload(because: reasons)
    }
}

/// Compares the recovery settings that are in effect with the desired ones.
private struct RecoveryComparison {
    let desired: RecoverySettings
    let running: RunningRecoverySettings
    let server: LocalServer

    /// The values that libpq uses for omitted keywords.
    private static let keywordDefaults: ConnectionString = [
        "channel_binding": "prefer", "gssencmode": "prefer", "sslmode": "prefer", "sslnegotiation": "postgres",
    ]

    /// Returns why the setting is out of date, or nil if it is up to date.
    func mismatch(in row: RunningParameter) -> String? {
        var (actual, expected) = (row.setting, desired.parameters[row.name] ?? "")
        switch row.name {
        case "primary_conninfo":
            if let upstream = desired.upstream { return mismatch(inConninfo: row.setting, upstream) }
            return row.setting.isEmpty ? nil : "primary_conninfo is set, but the replica has no upstream"
        case "primary_slot_name":
            if desired.upstream == nil { return nil }
            if let receiver = running.receiver { actual = receiver.slotName ?? "" }
        case "archive_cleanup_command", "promote_trigger_file", "recovery_end_command", "restore_command":
            if isLeftToOperator(row) { return nil }
        case "recovery_min_apply_delay":
            if expected.isEmpty { expected = "0" }
            if isLeftToOperator(row) || ParameterText.areEqual(actual, expected, type: "integer", unit: "ms") {
                return nil
            }
        default: break
        }
        return actual == expected ? nil : "\(row.name) is '\(actual)', expected '\(expected)'"
    }

    /// Returns whether the agent has no value for the setting and does not manage the file that sets it (HA-257).
    private func isLeftToOperator(_ row: RunningParameter) -> Bool {
        let managedFiles = [server.files.mainConfigurationFile, server.files.autoConfFile]
        return desired.parameters[row.name] == nil && !managedFiles.contains(FilePath(row.sourceFile ?? ""))
    }

    private func mismatch(inConninfo setting: String, _ upstream: ConnectionString) -> String? {
        guard let configured = ConnectionString(parsing: setting), !setting.isEmpty else {
            return "primary_conninfo is empty or invalid"
        }
        var actual = running.receiver.flatMap { ConnectionString(parsing: $0.conninfo) } ?? configured
        // A WAL receiver reports placeholders for these keywords.
        for keyword in ["dbname", "password", "sslpassword"] { actual[keyword] = configured[keyword] }
        var expected = upstream
        // Only slot synchronization, which PostgreSQL 17 introduced, uses the database name (HA-258).
        if server.version < 170_000 { expected["dbname"] = nil }
        if expected["password"] != nil, actual["password"] == nil {
            guard actual["passfile"] != nil, let text = running.passfileContents, Passfile.matches(text, upstream)
            else { return "the password file for primary_conninfo is out of date" }
            expected["password"] = nil
        }
        for (keyword, value) in expected.parameters.sorted(by: <) {
            let found = actual[keyword] ?? Self.keywordDefaults[keyword] ?? ""
            guard found != value else { continue }
            return keyword.hasSuffix("password")
                ? "primary_conninfo has an outdated \(keyword)"
                : "primary_conninfo has \(keyword)=\(found), expected \(value)"
        }
        return nil
    }
}
