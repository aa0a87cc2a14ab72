// What the running server says of itself before an upgrade.

import PatroniCore
import PatroniPlatform
import PatroniPorts

struct UpgradeFacts: Sendable {
    var version: Int
    var isPrimary: Bool
    var traits: ClusterTraits
    var preloaded: String
    /// Setting → default, and those that are set.
    var defaults: [String: String]
    var configured: Set<String>
    /// Settings of single roles and databases: the new version has to accept them all.
    var attached: Set<String>
    var extensions: Set<String>
    var logicalSlots: [String]
    /// Who streams from this server.
    var receivers: [String]
    var databases: Int
    var relations: Int64

    /// Measured with up to 20,000 relations; most of the time pg_upgrade restores the schema.
    var pause: Duration { .seconds(4 + Int64(databases) / 2 + relations / 400) }

    func compare(with offer: VersionOffer, version new: Int, _ report: inout UpgradeReport) {
        let missing = extensions.subtracting(offer.extensions).sorted()
        if missing.isEmpty {
            report.note(.fine, "extensions are there: \(extensions.sorted().joined(separator: ", "))")
        } else {
            let names = missing.joined(separator: ", ")
            report.note(
                .obstacle, "PostgreSQL \(new) lacks extensions here: \(names). Install them, or drop them first")
        }
        for name in configured.sorted() where !offer.has(name) {
            report.note(.notice, "\(name) is set, and PostgreSQL \(new) has no such setting: it will be left out")
        }
        for name in attached.sorted() where !offer.has(name) {
            report.note(
                .obstacle,
                "\(name) is set for a role or a database, and PostgreSQL \(new) has no such setting: reset it")
        }
        guard isPrimary else { return }
        let changed = offer.changedDefaults(from: defaults.filter { !configured.contains($0.key) })
        if !changed.isEmpty { report.note(.notice, "other defaults: \(changed.joined(separator: ", "))") }
        report.note(.fine, "data checksums stay \(traits.hasChecksums ? "on" : "off")")
        if !logicalSlots.isEmpty {
            let names = logicalSlots.joined(separator: ", ")
            if version >= 17 {
                report.note(.fine, "logical slots go along: \(names)")
            } else {
                report.note(
                    .notice,
                    "logical slots are lost, as PostgreSQL \(version) can't hand them on: \(names). "
                        + "Stop their consumers before, and let them copy anew afterwards")
            }
        }
    }
}

extension LocalDatabase {
    func upgradeFacts(by deadline: Moment) async throws(JobFailure) -> UpgradeFacts {
        do throws(SQLError) { if let facts = try await readFacts(by: deadline) { return facts } } catch {
            throw JobFailure("PostgreSQL has to run for this: \(error)")
        }
        throw JobFailure("this server has no template0, which pg_upgrade needs")
    }

    private func readFacts(by deadline: Moment) async throws(SQLError) -> UpgradeFacts? {
        let connection = try await openForUpgrade(nil, by: deadline)
        let rows = try await connection.query(ClusterTraits.query, by: deadline)
        guard let traits = rows.first.flatMap(ClusterTraits.init) else { return nil }
        let state = try await connection.query(
            """
            SELECT current_setting('server_version_num')::int / 10000 AS version, pg_is_in_recovery() AS standby,
             current_setting('shared_preload_libraries') AS preloaded
            """, by: deadline
        ).first
        let settings = try await connection.queryConfigured(
            """
            SELECT name, boot_val, source NOT IN ('default', 'override', 'client', 'session') AS is_set
             FROM pg_settings WHERE context <> 'internal'
            """, by: deadline)
        let attached = try await connection.query(
            "SELECT DISTINCT split_part(unnest(setconfig), '=', 1) AS name FROM pg_db_role_setting", by: deadline)
        let slots = try await connection.query(
            "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' ORDER BY 1", by: deadline)
        let receivers = try await connection.query(
            "SELECT application_name FROM pg_stat_replication ORDER BY 1", by: deadline)
        let databases = try await connection.query(
            "SELECT datname FROM pg_database WHERE datallowconn", by: deadline
        ).compactMap { $0["datname"] }
        await connection.close()
        var (extensions, relations): (Set<String>, Int64) = ([], 0)
        for name in databases {
            let database = try await openForUpgrade(name, by: deadline)
            extensions.formUnion(
                try await database.query("SELECT extname FROM pg_extension", by: deadline).compactMap { $0["extname"] })
            relations +=
                try await database.query("SELECT count(*) AS n FROM pg_class WHERE oid >= 16384", by: deadline)
                .first?.int("n") ?? 0
            await database.close()
        }
        return UpgradeFacts(
            version: state?.int("version").map { Int($0) } ?? 0, isPrimary: state?.bool("standby") == false,
            traits: traits, preloaded: state?["preloaded"] ?? "",
            defaults: Dictionary(
                settings.compactMap { row in row["name"].map { ($0, row["boot_val"] ?? "") } }, uniquingKeysWith: { $1 }
            ),
            configured: Set(settings.filter { $0.bool("is_set") }.compactMap { $0["name"] }),
            attached: Set(attached.compactMap { $0["name"] }), extensions: extensions,
            logicalSlots: slots.compactMap { $0["slot_name"] },
            receivers: receivers.compactMap { $0["application_name"] }, databases: databases.count,
            relations: relations)
    }

    private func openForUpgrade(_ database: String?, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        var parameters = reaching.localConnection(.patroni, statementTimeout: false)
        if let database { parameters["dbname"] = database }
        return try await SQLConnection.open(parameters, by: deadline, time: time)
    }
}
