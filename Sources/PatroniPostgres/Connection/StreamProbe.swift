// Determines why streaming replication fails, by requesting WAL from the upstream in the same way as a WAL receiver.
// The real WAL receiver reports its error only in the PostgreSQL log, and the agent cannot locate that log.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// A test request for the WAL that a replica needs next.
struct StreamProbe: Sendable {
    /// The WAL receiver's connection string, including the password.
    var upstream: ConnectionString
    var slot: String?
    var timeline: Timeline
    /// The start of the next required segment, which is where a WAL receiver starts streaming.
    var startLSN: LSN

    /// How long to wait for data. An upstream that accepts the command may have nothing to send yet.
    private static let timeout: Duration = .milliseconds(300)

    /// Returns the reason why streaming fails, or nil if the upstream would send WAL. Streaming is tested without the
    /// replication slot first, because a slot serves only one connection at a time. If that works, it is tested with
    /// the slot.
    func findStreamingObstacle(by deadline: Moment, time: any TimeSource = SystemClock()) async -> StreamingFailure? {
        let rest = "PHYSICAL \(startLSN) TIMELINE \(timeline)"
        if let found = await probe("START_REPLICATION \(rest)", by: deadline, time) { return found }
        guard let slot else { return nil }
        return await probe("START_REPLICATION SLOT \"\(slot)\" \(rest)", by: deadline, time)
    }

    private func probe(
        _ command: String, by deadline: Moment, _ time: any TimeSource
    ) async -> StreamingFailure? {
        var parameters = upstream
        parameters["replication"] = "1"
        parameters["connect_timeout"] = "3"
        // Use the agent's `application_name`, so that the upstream does not mistake this connection for the replica,
        // especially when it matches `synchronous_standby_names`.
        parameters["application_name"] = ConnectionPurpose.patroni.rawValue
        do throws(SQLError) {
            let connection = try await SQLConnection.open(parameters, by: deadline, time: time)
            try await connection.probeReplicationStream(command, for: Self.timeout, by: deadline)
            return nil
        } catch {
            switch error {
            case .cancelled: return nil
            // SQLSTATE 58P01 is undefined_file. For this command, the missing file is always a WAL segment.
            case .server(let response) where response.sqlState == "58P01": return .walRemoved(response.message)
            case .server(let response): return .recoverable(response.message)
            case .cannotConnect(_, let message): return .recoverable(message)
            case .timedOut, .connectionLost: return .recoverable(error.description)
            }
        }
    }
}
