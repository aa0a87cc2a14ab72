// Queries the settings of the running server (CFG-278, HA-254).

import PatroniPlatform
import PatroniSupport
import SystemPackage

enum RunningSettings {
    /// Returns the pg_settings rows for `names`, for ``ParameterDifference`` and ``RecoveryConfiguration``.
    static func read(
        _ names: [String], _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> [RunningParameter] {
        let rows = try await connection.queryWithConfiguredSettings(
            """
            SELECT name, setting, unit, vartype, context, sourcefile FROM pg_catalog.pg_settings
            WHERE pg_catalog.lower(name) = ANY($1::text[])
            """, [arrayLiteral(names.map { $0.lowercased() })], by: deadline)
        return rows.map { row in
            RunningParameter(
                name: row[0] ?? "", setting: row[1] ?? "", unit: row[2], type: row[3] ?? "string",
                context: row[4] ?? "", sourceFile: row[5])
        }
    }

    /// Returns the recovery settings from the configuration files and from the running WAL receiver.
    static func readRecoverySettings(
        _ configuration: ServerConfiguration, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> RunningRecoverySettings {
        let parameters = try await read(RecoveryConfiguration.comparedSettings, connection, by: deadline)
        let rows = try await connection.query(
            "SELECT conninfo, slot_name FROM pg_catalog.pg_stat_wal_receiver WHERE conninfo IS NOT NULL", by: deadline)
        let receiver = rows.first.flatMap { row in
            row[0].map { RunningRecoverySettings.Receiver(conninfo: $0, slotName: row[1]) }
        }
        let conninfo = receiver?.conninfo ?? parameters.first { $0.name == "primary_conninfo" }?.setting
        var passfile: String?
        if let path = conninfo.flatMap({ ConnectionString(parsing: $0) })?["passfile"] {
            passfile = await configuration.readPassfile(FilePath(path))
        }
        return RunningRecoverySettings(
            parameters: parameters, receiver: receiver,
            hasStandbySignal: await configuration.hasStandbySignal(), passfileContents: passfile)
    }

    /// Returns the settings that the running server took from its configuration files and command line, without the
    /// recovery settings (HA-018). If the agent finds PostgreSQL already running, these values are the baseline for
    /// detecting configuration changes.
    static func readConfiguredParameters(
        _ server: LocalServer, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> Parameters {
        let rows = try await connection.queryWithConfiguredSettings(
            """
            SELECT name, pg_catalog.current_setting(name) FROM pg_catalog.pg_settings
            WHERE source IN ('command line', 'environment variable') OR sourcefile IN ($1, pg_catalog.current_setting('config_file'))
            OR pg_catalog.lower(name) = ANY($2::text[])
            """, [server.files.mainConfigurationFile.string, arrayLiteral(ServerParameters.commandLineParameterNames)],
            by: deadline)
        return Parameters(rows.compactMap { row in row[0].map { ($0, row[1] ?? "") } })
            .filter { !ParameterRules.isRecoverySetting($0) }
    }

    /// Returns the settings that the server reports as pending a restart. Call this about a second after a reload,
    /// because the server needs time to process it (CFG-278).
    static func pendingRestart(
        _ values: OfflineSettingsReader, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> PendingRestart {
        let rows = try await connection.query(
            """
            SELECT name, pg_catalog.current_setting(name), unit, vartype FROM pg_catalog.pg_settings
            WHERE pending_restart
            """, by: deadline)
        var pending = PendingRestart()
        for row in rows {
            guard let name = row[0], !ParameterRules.isRecoverySetting(name), name != "hot_standby" else { continue }
            let new = await values.value(name, by: deadline)
            let change = ParameterChange(
                oldValue: row[1] ?? "",
                newValue: new.map { ParameterNumber.formatted($0, type: row[3] ?? "", unit: row[2]) } ?? "?")
            // Skip a setting whose value would not change. PostgreSQL still reports a pending restart after a change
            // was reverted by removing the setting from the file.
            if change.oldValue != change.newValue { pending[name] = change }
        }
        return pending
    }

    private static func arrayLiteral(_ texts: [String]) -> String {
        let quoted = texts.map { text in
            "\"" + text.escaping(["\\": "\\\\", "\"": "\\\""]) + "\""
        }
        return "{" + quoted.joined(separator: ",") + "}"
    }
}
