// The checks of whether the running server could restart with its files. Their results rarely change.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import SystemPackage

struct ConfigurationChecks: Sendable {
    private(set) var problems: [ClusterProblem] = []
    private(set) var tlsFiles: ServerTLSFiles?

    static func run(on name: MemberName, _ connection: SQLConnection, dataDirectory: FilePath, by deadline: Moment)
        async throws(SQLError) -> ConfigurationChecks
    {
        var result = ConfigurationChecks()
        // Reading `pg_file_settings` updates this session's `pending_restart`, which the next query uses.
        _ = try await connection.query("SELECT count(*) FROM pg_file_settings", by: deadline)
        guard let row = try await connection.query(query, by: deadline).first else { return result }
        if let error = row["file_error"] ?? row["hba_error"] ?? row["library_error"] {
            result.problems.append(
                ClusterProblem(
                    .invalidConfigurationFile, on: name,
                    message: "PostgreSQL on \(name) has an invalid configuration: \(error).",
                    advice: "Correct it. Until then, a reload might have no effect, and a restart might fail."))
        }
        if let collation = try await CollationCheck.problem(on: name, connection, by: deadline) {
            result.problems.append(collation)
        }
        if let setting = row["unsafe_setting"] {
            result.problems.append(
                ClusterProblem(
                    .unsafeSetting, on: name, message: "\(setting) on \(name), which puts the data at risk.",
                    advice: "Reset it, unless that is intended."))
        }
        func path(_ column: String) -> String? { row[column].map { dataDirectory.pushing(FilePath($0)).string } }
        if row.bool("ssl"), let certificate = path("certificate"), let key = path("key") {
            result.tlsFiles = ServerTLSFiles(
                certificate: certificate, key: key, certificateAuthority: path("authority"),
                hasPassphraseCommand: row.bool("has_passphrase_command"))
        }
        return result
    }

    /// `pg_file_settings` has the same error for an invalid value as for a change that requires a restart. The error
    /// about the removal of such a parameter has the name only in its text.
    private static let query = """
        SELECT (SELECT name || ' is ' || setting FROM pg_settings WHERE (name, setting) IN (('fsync', 'off'),
          ('full_page_writes', 'off'), ('autovacuum', 'off'), ('zero_damaged_pages', 'on'), ('ignore_checksum_failure', 'on'))
          LIMIT 1) AS unsafe_setting,
         (SELECT concat(f.error, ' (', f.name || ' in ', f.sourcefile, ', line ' || f.sourceline, ')')
          FROM pg_file_settings AS f WHERE f.error IS NOT NULL AND NOT EXISTS (SELECT FROM pg_settings AS s WHERE s.pending_restart
           AND (lower(s.name) = lower(f.name) OR f.sourcefile IS NULL AND strpos(f.error, s.name) > 0)) LIMIT 1) AS file_error,
         (SELECT format('the library "%s" in shared_preload_libraries is not installed', library)
          FROM (SELECT setting FROM pg_file_settings WHERE lower(name) = 'shared_preload_libraries' ORDER BY seqno DESC LIMIT 1) AS f,
           regexp_split_to_table(f.setting, '[\\s,"]+') AS library, pg_config AS c
          WHERE library ~ '^\\w+$' AND c.name = 'PKGLIBDIR' AND current_setting('dynamic_library_path') = '$libdir'
           AND f.setting NOT LIKE '%/%' AND (pg_stat_file(c.setting || '/' || library || '.so', true)).size IS NULL
          LIMIT 1) AS library_error,
         (SELECT concat('line ', line_number, ' of pg_hba.conf is invalid') FROM pg_hba_file_rules
          WHERE error NOT LIKE '%cannot match%' LIMIT 1) AS hba_error,
         current_setting('ssl')::bool AS ssl, current_setting('ssl_cert_file') AS certificate,
         current_setting('ssl_key_file') AS key, nullif(current_setting('ssl_ca_file'), '') AS authority,
         current_setting('ssl_passphrase_command') <> '' AS has_passphrase_command
        """
}
