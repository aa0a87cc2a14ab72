// Detects a primary that is running out of transaction IDs, and what keeps vacuum from freezing rows.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

enum WraparoundCheck {
    /// PostgreSQL stops assigning IDs about three million before this age.
    private static let maximumAge: Int64 = 1 << 31

    /// Selects at most one row. An age is reported from half of the range, or from a tenth above the age at which
    /// autovacuum starts if that is higher. A WAL sender holds the horizon of a replica with `hot_standby_feedback`.
    static let query = """
        SELECT old.datname AS old_database, old.datallowconn AS is_connectable, old.kind AS id_kind, old.age AS id_age,
         holder.kind AS holder_kind, holder.name AS holder_name, holder.usename AS holder_user, holder.seconds AS holder_seconds
        FROM (SELECT datname, datallowconn, ids.* FROM pg_database, LATERAL (VALUES
           ('transaction', age(datfrozenxid), current_setting('autovacuum_freeze_max_age')::int),
           ('multixact', mxid_age(datminmxid), current_setting('autovacuum_multixact_freeze_max_age')::int))
           AS ids (kind, age, most)
          WHERE NOT pg_is_in_recovery() AND datconnlimit <> -2 AND ids.age > greatest(1e9, least(most * 1.1, 2.05e9))
          ORDER BY ids.age DESC LIMIT 1) AS old
         LEFT JOIN LATERAL (SELECT * FROM (
           SELECT 'slot', slot_name::text, NULL::name, NULL::bigint, greatest(age(xmin), age(catalog_xmin))
           FROM pg_replication_slots
           UNION ALL SELECT 'prepared', NULL, owner, extract(epoch FROM now() - prepared)::bigint, age(transaction)
           FROM pg_prepared_xacts
           UNION ALL SELECT CASE backend_type WHEN 'walsender' THEN 'replica' ELSE 'session' END,
            CASE backend_type WHEN 'walsender' THEN application_name ELSE pid::text END, usename,
            extract(epoch FROM now() - xact_start)::bigint, greatest(age(backend_xid), age(backend_xmin))
           FROM pg_stat_activity WHERE backend_type <> 'autovacuum worker') AS holders (kind, name, usename, seconds, age)
          WHERE old.kind = 'transaction' AND holders.age > old.age / 2 ORDER BY holders.age DESC LIMIT 1) AS holder ON true
        """

    static func problem(on name: MemberName, in row: SQLRow) -> ClusterProblem? {
        guard let database = row["old_database"], let age = row.int("id_age") else { return nil }
        let remaining = max(0, maximumAge - age - 3_000_000) / 1_000_000
        let vacuum = row.bool("is_connectable") ? "run VACUUM in" : "wait for autovacuum to process"
        let holder = holder(in: row)
        return ClusterProblem(
            .wraparound, on: name,
            message: """
                Writes on \(name) will stop after about \(remaining) million more \(row["id_kind"] ?? "") IDs, to prevent \
                wraparound in database "\(database)".\(holder.map { " Vacuum is held back by \($0.description)." } ?? "")
                """,
            advice: "\(holder?.remedy ?? "Check the log for errors of autovacuum.") Then \(vacuum) \"\(database)\".")
    }

    private static func holder(in row: SQLRow) -> (description: String, remedy: String)? {
        let name = row["holder_name"] ?? ""
        let origin = TransactionOrigin(user: row["holder_user"], seconds: row.int("holder_seconds"))
        switch row["holder_kind"] {
        case "slot": return ("replication slot \"\(name)\"", "Start its consumer, or drop the slot.")
        case "prepared": return ("a prepared transaction \(origin)", TransactionOrigin.preparedTransactionAdvice)
        case "replica": return ("a query on replica \"\(name)\"", "End the oldest transaction on that replica.")
        case "session":
            return (
                "session \(name) \(origin)", "End that transaction, for example with pg_terminate_backend(\(name))."
            )
        default: return nil
        }
    }
}
