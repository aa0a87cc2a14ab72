// The statements for the table that a drill writes to.

import PatroniPostgres

/// An ordinary role uses its default schema, as an application does. A superuser gets a schema of its own, because the
/// owner of a schema on the `search_path` could replace the table with one that has a trigger.
struct DrillTable: Sendable {
    let name: String
    let isSuperuser: Bool

    var createSQL: String {
        setup + (isSuperuser ? "CREATE SCHEMA \(name);" : "") + "CREATE TABLE \(table) (row bigint PRIMARY KEY)"
    }
    var selectSQL: String { setup + "SELECT row FROM \(table)" }
    var dropSQL: String { setup + "DROP TABLE \(table)" + (isSuperuser ? "; DROP SCHEMA \(name)" : "") }
    func insertSQL(_ number: Int64) -> String { setup + "INSERT INTO \(table) VALUES (\(number))" }

    private var setup: String { isSuperuser ? SessionParameters.transactionSecuritySQL : "" }
    private var table: String { isSuperuser ? "\(name).\(name)" : name }
}

extension DrillTable {
    init(named name: String, in connectionString: String) async throws(ControlError) {
        let sql =
            SessionParameters.transactionSecuritySQL + "SELECT rolsuper FROM pg_roles WHERE rolname = session_user"
        do throws(SQLError) {
            let result = try await SQLConnection.openClientSession(connectionString).executeClientScript(sql)
            self.init(name: name, isSuperuser: result.rows.first?[0] == "t")
        } catch { throw .failed("could not access the drill's test table: \(error.singleLineMessage)") }
    }
}
