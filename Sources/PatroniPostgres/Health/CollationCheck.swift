// Detects databases whose indexes were built with another version of the operating system's collations.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// PostgreSQL records the version of a database's collation since version 15.
enum CollationCheck {
    /// `template0` has no recorded version.
    private static let query = """
        SELECT datname, datcollversion AS recorded, actual FROM pg_database, pg_database_collation_actual_version(oid) AS actual
        WHERE datcollversion <> actual ORDER BY datname
        """
    /// SQLSTATE invalid_parameter_value, which is the result for a locale that is not installed.
    private static let missingLocaleState = "22023"
    private static let maximumListedDatabases = 5

    static func problem(on name: MemberName, _ connection: SQLConnection, by deadline: Moment) async throws(SQLError)
        -> ClusterProblem?
    {
        guard await connection.serverVersion >= 150_000 else { return nil }
        let rows: [SQLRow]
        do throws(SQLError) { rows = try await connection.query(query, by: deadline) } catch {
            guard error.sqlState == missingLocaleState else { throw error }
            return ClusterProblem(
                .collationMismatch, on: name, message: "A database cannot be used on \(name): \(error)".withFullStop,
                advice: "Install that locale, and restart PostgreSQL.")
        }
        guard let first = rows.first else { return nil }
        var databases = rows.prefix(maximumListedDatabases).map { "\"\($0["datname"] ?? "")\"" }
        if rows.count > databases.count { databases.append("\(rows.count - databases.count) more") }
        return ClusterProblem(
            .collationMismatch, on: name,
            message: """
                The collation version on \(name) is \(first["actual"] ?? ""), but \(first["recorded"] ?? "") is recorded for \
                \(databases.joinedAsList("and")), so indexes on text might be wrong, and CREATE DATABASE might fail.
                """,
            advice: """
                Run the same operating system release on all members. Then, on the primary, run REINDEX DATABASE and \
                ALTER DATABASE NAME REFRESH COLLATION VERSION in each of these databases.
                """)
    }
}
