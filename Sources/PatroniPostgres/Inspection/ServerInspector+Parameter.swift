// Queries the value of one parameter on the running server, and every source that sets it.

import PatroniClusterModel
import PatroniSupport

extension ServerInspector {
    /// Returns the parameter's value and sources, or nil if PostgreSQL has no such parameter.
    func parameter(_ name: String, by deadline: Moment) async throws(SQLError) -> ParameterReading? {
        let rows = try await query(
            """
            SELECT name, pg_catalog.current_setting(name) AS value, context, source, pending_restart, boot_val,
             unit, vartype FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) = pg_catalog.lower($1)
            """, [name], by: deadline)
        guard let row = rows.first, let name = row["name"] else { return nil }
        let entries = try await query(
            """
            SELECT sourcefile, setting FROM pg_catalog.pg_file_settings
            WHERE pg_catalog.lower(name) = pg_catalog.lower($1) AND sourcefile IS NOT NULL ORDER BY seqno
            """, [name], by: deadline)
        let exceptions = try await query(
            """
            SELECT pg_catalog.concat_ws(' in ', 'role ' || r.rolname, 'database ' || d.datname) AS whom, c AS what
            FROM pg_catalog.pg_db_role_setting s LEFT JOIN pg_catalog.pg_roles r ON r.oid = s.setrole
            LEFT JOIN pg_catalog.pg_database d ON d.oid = s.setdatabase, pg_catalog.unnest(s.setconfig) AS c
            WHERE pg_catalog.lower(pg_catalog.split_part(c, '=', 1)) = pg_catalog.lower($1) ORDER BY 1
            """, [name], by: deadline)
        func shown(_ text: String?) -> String {
            ParameterNumber.formatted(text ?? "", type: row["vartype"] ?? "", unit: row["unit"])
        }
        let files = entries.map { ParameterReading.ConfigurationFileEntry(file: $0[0] ?? "", value: $0[1] ?? "") }
        // If the value comes from the agent's own session, role or database, it does not apply to other clients. Report
        // the value from the configuration files or the default instead.
        let isSessionOverride = ["client", "session", "user", "database", "database user"].contains(row["source"] ?? "")
        let value = isSessionOverride ? files.last?.value ?? shown(row["boot_val"]) : row["value"] ?? ""
        return ParameterReading(
            name: name, value: value, context: row["context"] ?? "",
            source: isSessionOverride ? (files.isEmpty ? "default" : "configuration file") : row["source"] ?? "",
            isPendingRestart: row.bool("pending_restart"), defaultValue: shown(row["boot_val"]),
            configurationFileEntries: files,
            roleAndDatabaseOverrides: exceptions.map { "\($0[0] ?? ""): \($0[1] ?? "")" })
    }
}
