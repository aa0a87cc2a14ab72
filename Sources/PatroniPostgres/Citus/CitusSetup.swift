// Creates the Citus database and extension for a new group (HA-330).

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Setup that runs once per group, on its first primary.
struct CitusSetup: Sendable {
    let citus: CitusSettings
    let settings: PostgresSettings

    /// Returns nil if Citus is not configured.
    init?(_ settings: PostgresSettings) {
        guard let citus = settings.citus else { return nil }
        (self.citus, self.settings) = (citus, settings)
    }

    func run(by deadline: Moment) async throws(BootstrapError) {
        do throws(SQLError) {
            if citus.database != settings.database { try await createDatabase(by: deadline) }
            var target = BootstrapUsers.connectionStringForSetup(from: settings.localConnection(.patroni))
            target["dbname"] = citus.database
            let connection = try await SQLConnection.open(target, by: deadline)
            for (sql, parameters) in statements {
                _ = try await connection.query(sql, parameters, by: deadline)
            }
            await connection.close()
        } catch { throw .sql(error, doing: "set up Citus in database \"\(citus.database)\"") }
    }

    private func createDatabase(by deadline: Moment) async throws(SQLError) {
        let connection = try await SQLConnection.open(
            BootstrapUsers.connectionStringForSetup(from: settings.localConnection(.patroni)), by: deadline)
        do throws(SQLError) {
            try await connection.execute("CREATE DATABASE \(SQLQuoting.identifier(citus.database))", by: deadline)
        } catch  where error.sqlState == "42P04" {
            // The operator's script might have created the database already.
        }
        await connection.close()
    }

    /// The statements that create the extension, store the credentials for connections between nodes and set the
    /// coordinator's address.
    var statements: [(sql: String, parameters: [String?])] {
        var result: [(String, [String?])] = [("CREATE EXTENSION IF NOT EXISTS citus", [])]
        var login = ConnectionString()
        login["password"] = settings.superuser.password
        for option in ["sslcert", "sslkey"] { login[option] = settings.superuser.connectionOptions[option] }
        if !login.parameters.isEmpty {
            result.append(("INSERT INTO pg_catalog.pg_dist_authinfo VALUES (0, current_user, $1)", [login.text]))
        }
        if citus.isCoordinator {
            let target = settings.connectAddress
            result.append(
                (
                    "SELECT pg_catalog.citus_set_coordinator_host($1, $2, 'primary', 'default')",
                    [target.host, String(target.port)]
                ))
        }
        return result
    }
}
