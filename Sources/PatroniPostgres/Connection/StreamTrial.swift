// Asks the upstream for WAL as a WAL receiver does, to learn why the receiver gets none: its own message stands only in
// the server's log, which may be anywhere.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// What a standby asks for next.
struct StreamTrial: Sendable {
    /// The WAL receiver's own connection, with the password.
    var upstream: ConnectionString
    var slot: String?
    var timeline: Timeline
    /// Where the segment begins that is needed next: a WAL receiver asks from there.
    var position: LSN

    /// How long to wait for data. An upstream that accepts the command may have nothing to send yet.
    private static let patience: Duration = .milliseconds(300)

    /// Nil: the upstream would send. The slot is tried last and only when all else is well, as it serves one connection
    /// at a time.
    func obstacle(by deadline: Moment, time: any TimeSource = SystemTime()) async -> StreamObstacle? {
        let rest = "PHYSICAL \(position) TIMELINE \(timeline)"
        if let found = await answer(to: "START_REPLICATION \(rest)", by: deadline, time) { return found }
        guard let slot else { return nil }
        return await answer(to: "START_REPLICATION SLOT \"\(slot)\" \(rest)", by: deadline, time)
    }

    private func answer(
        to command: String, by deadline: Moment, _ time: any TimeSource
    ) async -> StreamObstacle? {
        var parameters = upstream
        parameters["replication"] = "1"
        parameters["connect_timeout"] = "3"
        // The upstream must not take this connection for the standby's, least of all by synchronous_standby_names.
        parameters["application_name"] = ConnectionPurpose.patroni.rawValue
        do throws(SQLError) {
            let connection = try await SQLConnection.open(parameters, by: deadline, time: time)
            try await connection.tryStream(command, for: Self.patience, by: deadline)
            return nil
        } catch {
            switch error {
            case .cancelled: return nil
            // A file is missing: after this command that is always a WAL segment.
            case .server(let complaint) where complaint.sqlState == "58P01": return .logRemoved(complaint.message)
            case .server(let complaint): return .refused(complaint.message)
            case .cannotConnect(_, let message): return .refused(message)
            case .timedOut, .connectionLost: return .refused(error.description)
            }
        }
    }
}
