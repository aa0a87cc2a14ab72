// The coordinator's list of nodes is a table in this member's PostgreSQL.

import Logging
import PatroniPorts
import PatroniSupport

extension CitusNodes: CitusNodeTable {}

extension LocalDatabase {
    package nonisolated func citusNodes(in database: String, logger: Logger) -> any CitusNodeTable {
        CitusNodes(time: time, logger: logger) { deadline throws(SQLError) in
            try await self.citusConnection(to: database, by: deadline)
        }
    }

    private func citusConnection(to database: String, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        try await SQLConnection.open(reaching.citusConnection(to: database), by: deadline, time: time)
    }
}
