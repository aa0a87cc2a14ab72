// The state of the running server that is relevant to an upgrade, and the findings derived from it.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport

struct UpgradeFacts: Sendable {
    struct Extension: Sendable, Hashable {
        var database: String
        var name: String
        var version: String
    }

    var version: Int
    var isPrimary: Bool
    var initdbSettings: InitdbSettings
    var isArchiving: Bool
    var archiveLibrary: String?
    var archiveCommand: String?
    /// The default value of each parameter that is not set explicitly, keyed by name.
    var unconfiguredSettingDefaults: [String: String]
    /// The names of settings that are set for individual roles or databases. The new version must accept all of them.
    var roleAndDatabaseSettings: Set<String>
    /// The files that the configuration refers to, absolute or relative to the data directory.
    var referencedFiles: [String]
    /// The databases that accept connections, with `template1` first.
    var databases: [String]
    var databasesWithWrongAllowConnections: [String]
    var preparedTransactions: [String]
    /// The file that the archiver is failing on, if any.
    var filesFailingToArchive: [String]
    var subscriptions: [String]
    var logicalSlots: [String]
    /// The logical slots that are invalidated, or that lag and have no consumer.
    var unconsumedLogicalSlots: [String]
    var inactivePhysicalSlots: [String]
    /// The `application_name` of every client that streams physical WAL from this server.
    var physicalReceiverNames: [String]
    var extensions: [Extension] = []
    /// The library version of each collation provider. See ``VersionCapabilities/collationVersions``.
    var collationVersions: [String: String] = [:]
    /// For each collation provider, the databases that use it as their default or in an object such as an index.
    var databasesByCollationProvider: [String: [String]] = [:]

    /// Lists the collation providers in use. It reads `datlocprovider` through JSON, because that column exists only in
    /// PostgreSQL 15 and later.
    fileprivate static let collationProviderQuery = """
        SELECT CASE provider WHEN 'i' THEN 'ICU' ELSE 'libc' END FROM (
         SELECT coalesce(to_jsonb(d) ->> 'datlocprovider', 'c'), datcollate::text FROM pg_database d
          WHERE datname = current_database()
         UNION SELECT collprovider::text, collcollate::text FROM pg_collation c
          JOIN pg_depend ON refclassid = 'pg_collation'::regclass AND refobjid = c.oid AND deptype = 'n'
        ) AS used (provider, locale) WHERE provider = 'i' OR provider = 'c' AND locale !~ '^(C|POSIX)([.]|$)' GROUP BY 1
        """

    var segmentBytes: UInt64 { UInt64(initdbSettings.segmentSizeMB) << 20 }

    /// The conditions that would make pg_upgrade fail or lose data, and that a trial upgrade of a schema-only copy cannot detect.
    var blockers: [String] {
        guard isPrimary else { return [] }
        return [
            (
                databasesWithWrongAllowConnections,
                """
                these databases have the wrong ALLOW_CONNECTIONS setting for pg_upgrade (it must be false for \
                template0 and true for all others)
                """
            ),
            (
                filesFailingToArchive,
                "WAL archiving is failing, and these WAL files must be archived before the upgrade"
            ),
            (preparedTransactions, "these prepared transactions must be committed or rolled back before the upgrade"),
            (
                unconsumedLogicalSlots,
                "these logical slots are invalid or have unconsumed WAL (drop them, or let their consumers catch up)"
            ),
            (
                version < 17 ? subscriptions : [],
                """
                these subscriptions would lose their tables and their position (detach them as described under \
                "Subscriptions" in major-upgrade.md)
                """
            ),
        ].filter { !$0.0.isEmpty }.map { names, text in "\(text): \(names.prefix(20).joined(separator: ", "))" }
    }

    func addCompatibilityFindings(
        with capabilities: VersionCapabilities, version new: Int, _ report: inout PrecheckReport
    ) {
        let names = Set(extensions.map(\.name)).sorted()
        let missing = names.filter { capabilities.extensionVersions[$0] == nil }
        if missing.isEmpty {
            report.addFinding(
                .ok, "all extensions in use are installed for PostgreSQL \(new): \(names.joined(separator: ", "))")
        } else {
            report.addFinding(
                .blocking,
                """
                these extensions are not installed for PostgreSQL \(new): \(missing.joined(separator: ", ")). HINT: \
                Install them for the new version, or drop them.
                """
            )
        }
        guard isPrimary else { return }
        let changed = capabilities.changedDefaults(from: unconfiguredSettingDefaults)
        if !changed.isEmpty {
            report.addFinding(
                .notice, "parameter defaults that change in PostgreSQL \(new): \(changed.joined(separator: ", "))")
        }
        report.addFinding(.ok, "data checksums will remain \(initdbSettings.hasChecksums ? "enabled" : "disabled")")
        report.inactivePhysicalSlots = inactivePhysicalSlots
        if version >= 17, !subscriptions.isEmpty {
            report.addFinding(.ok, "these subscriptions will be migrated: \(subscriptions.joined(separator: ", "))")
        }
        let connected = logicalSlots.filter { !unconsumedLogicalSlots.contains($0) }
        if !connected.isEmpty {
            report.addFinding(
                .notice,
                "these logical slots will be migrated, and the upgrade is cancelled unless their consumers confirm all changes: "
                    + connected.joined(separator: ", "))
        }
        for text in postUpgradeTasks(capabilities) { report.addFinding(.notice, text) }
    }

    /// Returns the tasks for the operator after the new version is running.
    func postUpgradeTasks(_ capabilities: VersionCapabilities) -> [String] {
        var texts: [String] = []
        let outdated = extensions.compactMap { used -> String? in
            guard let newest = capabilities.extensionVersions[used.name], newest != used.version else { return nil }
            return "\(used.name) \(used.version) → \(newest) in database \"\(used.database)\""
        }
        if !outdated.isEmpty {
            let more = outdated.count > 20 ? " and \(outdated.count - 20) more" : ""
            texts.append(
                """
                after the upgrade, run "ALTER EXTENSION … UPDATE" for these extensions: \
                \(outdated.prefix(20).joined(separator: ", "))\(more)
                """
            )
        }
        for (provider, old) in collationVersions.sorted(by: { $0.key < $1.key }) {
            guard let new = capabilities.collationVersions[provider], new != old,
                let users = databasesByCollationProvider[provider]
            else {
                continue
            }
            texts.append(
                """
                the \(provider) collation version changes from \(old) to \(new), which affects these databases: \
                \(users.joined(separator: ", ")). HINT: After the upgrade, run "REINDEX DATABASE" and then "ALTER \
                DATABASE … REFRESH COLLATION VERSION" in each of them.
                """
            )
        }
        if isArchiving {
            texts.append(
                """
                backups taken before the upgrade cannot be used to recover to a point in time after the upgrade. HINT: \
                Take a full backup immediately after the upgrade. With pgBackRest, WAL archiving fails until you run \
                "stanza-upgrade", so run that command before the backup. If "patronictl backup setup" has scheduled the \
                backups, the agent does both.
                """
            )
        }
        return texts
    }
}

extension UpgradeFacts {
    static func read(
        _ login: ConnectionString, by deadline: Moment, time: any TimeSource
    ) async throws(JobFailure) -> UpgradeFacts {
        do throws(SQLError) {
            let connection = try await SQLConnection.open(login, by: deadline, time: time)
            let found = try await read(connection, by: deadline)
            // Ignore errors from the collation query. It fails if the OS no longer has a collation that initdb
            // imported, and that does not prevent the upgrade.
            let collations = (try? await connection.query(VersionCapabilities.collationQuery, by: deadline)) ?? []
            await connection.close()
            if var facts = found {
                for row in collations { facts.collationVersions[row[0] ?? ""] = row[1] }
                for name in facts.databases {
                    var other = login
                    other["dbname"] = name
                    facts.extensions += try await SQLConnection.queryOnce(
                        other, "SELECT extname, extversion FROM pg_extension ORDER BY 1", by: deadline, time: time
                    ).map { Extension(database: name, name: $0[0] ?? "", version: $0[1] ?? "") }
                    for row in try await SQLConnection.queryOnce(
                        other, collationProviderQuery, by: deadline, time: time)
                    {
                        facts.databasesByCollationProvider[row[0] ?? "", default: []].append(name)
                    }
                }
                return facts
            }
        } catch { throw JobFailure("could not query the running server: \(error)") }
        throw JobFailure("database \"template0\" does not exist, but is required by pg_upgrade")
    }

    private static func read(_ connection: SQLConnection, by deadline: Moment) async throws(SQLError) -> UpgradeFacts? {
        func list(_ query: String) async throws(SQLError) -> [String] {
            try await connection.query(query, by: deadline).compactMap { $0[0] }
        }
        guard
            let traits = try await connection.query(InitdbSettings.query, by: deadline).first.flatMap(
                InitdbSettings.init)
        else { return nil }
        let state = try await connection.query(
            """
            SELECT current_setting('server_version_num')::int / 10000 AS version, pg_is_in_recovery() AS standby,
             current_setting('archive_mode') <> 'off' AS archiving, current_setting('archive_command') AS command,
             nullif(current_setting('archive_library', true), '') AS library
            """, by: deadline
        ).first
        let defaults = try await connection.queryWithConfiguredSettings(
            """
            SELECT name, boot_val FROM pg_settings
             WHERE context <> 'internal' AND source IN ('default', 'override', 'client', 'session')
            """, by: deadline)
        // A connection limit of -2 marks a database whose DROP was interrupted.
        let isOpen = "(datallowconn AND datconnlimit <> -2)"
        let slots = "SELECT slot_name FROM pg_replication_slots WHERE NOT temporary AND slot_type ="
        return try await UpgradeFacts(
            version: Int(state?.int("version") ?? 0), isPrimary: state?.bool("standby") == false,
            initdbSettings: traits,
            isArchiving: state?.bool("archiving") == true, archiveLibrary: state?["library"],
            archiveCommand: state?["command"],
            unconfiguredSettingDefaults: Dictionary(
                defaults.map { ($0[0] ?? "", $0[1] ?? "") }, uniquingKeysWith: { $1 }),
            roleAndDatabaseSettings: Set(list("SELECT split_part(unnest(setconfig), '=', 1) FROM pg_db_role_setting")),
            referencedFiles: list(
                """
                SELECT sourcefile FROM pg_file_settings
                 UNION SELECT setting FROM pg_settings WHERE name ~ '^(hba|ident|ssl_.*|krb_.*)_?(file|dir)$' AND setting <> ''
                """),
            databases: list("SELECT datname FROM pg_database WHERE \(isOpen) ORDER BY datname <> 'template1', 1"),
            databasesWithWrongAllowConnections: list(
                "SELECT datname FROM pg_database WHERE \(isOpen) = (datname = 'template0')"),
            preparedTransactions: list("SELECT gid FROM pg_prepared_xacts ORDER BY 1"),
            filesFailingToArchive: list(
                """
                SELECT last_failed_wal FROM pg_stat_archiver WHERE current_setting('archive_mode') <> 'off'
                 AND last_failed_wal || '.ready' IN (SELECT name FROM pg_ls_archive_statusdir())
                """),
            subscriptions: list(
                """
                SELECT format('%I in database %I', subname, datname)
                 FROM pg_subscription JOIN pg_database d ON d.oid = subdbid ORDER BY 1
                """),
            logicalSlots: list("\(slots) 'logical' ORDER BY 1"),
            unconsumedLogicalSlots: list(
                """
                \(slots) 'logical' AND CASE WHEN pg_is_in_recovery() THEN false
                 ELSE wal_status = 'lost' OR NOT active AND confirmed_flush_lsn < pg_current_wal_flush_lsn() END ORDER BY 1
                """),
            inactivePhysicalSlots: list("\(slots) 'physical' AND NOT active ORDER BY 1"),
            physicalReceiverNames: list(
                """
                SELECT application_name FROM pg_stat_replication r WHERE NOT EXISTS
                 (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical') ORDER BY 1
                """))
    }
}
