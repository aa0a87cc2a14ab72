// Replication commands that return a server's identity and timeline history.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// The result of IDENTIFY_SYSTEM.
package struct SystemIdentity: Sendable, Hashable {
    var systemIdentifier: SystemIdentifier
    /// The timeline that a primary is writing or a replica is replaying.
    package var timeline: Timeline
    package var lsn: LSN
}

/// Runs commands on short-lived replication connections, so that they occupy a WAL sender only briefly.
package enum ReplicationCommands {
    /// Opens a replication connection, and determines whether the server is in recovery.
    static func connect(_ parameters: ConnectionString, by deadline: Moment, time: any TimeSource)
        async throws(SQLError) -> (connection: SQLConnection, isInRecovery: Bool)
    {
        var parameters = parameters
        parameters["options"] = "-c default_transaction_read_only=off"
        let connection = try await SQLConnection.open(parameters, by: deadline, time: time)
        return (connection, try await connection.execute("SHOW transaction_read_only", by: deadline).first?[0] == "on")
    }

    /// Runs IDENTIFY_SYSTEM on a new connection. `parameters` is a replication connection string from
    /// ``PostgresSettings``.
    package static func identifySystem(
        _ parameters: ConnectionString, by deadline: Moment, time: any TimeSource = SystemClock()
    ) async throws(SQLError) -> SystemIdentity {
        let connection = try await SQLConnection.open(parameters, by: deadline, time: time)
        return try await identifySystem(connection, by: deadline)
    }

    /// Runs IDENTIFY_SYSTEM on an open replication connection.
    package static func identifySystem(
        _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> SystemIdentity {
        let row = try await connection.execute("IDENTIFY_SYSTEM", by: deadline).first
        guard let row, let identifier = row["systemid"].flatMap(SystemIdentifier.init),
            let timeline = row.int("timeline").flatMap({ Timeline(number: $0) }), let position = row.lsn("xlogpos")
        else { throw .connectionLost("unexpected response to IDENTIFY_SYSTEM") }
        return SystemIdentity(systemIdentifier: identifier, timeline: timeline, lsn: position)
    }

    /// Fetches the contents of a timeline history file on an open replication connection.
    package static func timelineHistory(
        _ timeline: Timeline, on connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> String {
        let row = try await connection.execute("TIMELINE_HISTORY \(timeline)", by: deadline).first
        guard let content = row?["content"] else { throw .connectionLost("unexpected response to TIMELINE_HISTORY") }
        return content
    }
}
