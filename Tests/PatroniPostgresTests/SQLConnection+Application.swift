// A session in which tests can use their own tables.

import PatroniSupport

@testable import PatroniPostgres

extension SQLConnection {
    /// Opens a session like the agent's, but with the server's default `search_path`.
    static func openAsApplication(_ parameters: ConnectionString, by deadline: Moment) async throws(SQLError)
        -> SQLConnection
    {
        let connection = try await open(parameters, by: deadline)
        try await connection.execute("RESET search_path", by: deadline)
        return connection
    }
}
