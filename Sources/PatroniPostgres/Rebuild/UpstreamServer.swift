// The server from which a replica streams, as seen through a replication connection.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

package struct UpstreamServer: Sendable {
    package let systemIdentifier: SystemIdentifier
    package let timeline: Timeline
    /// The end of the server's WAL.
    package let position: LSN
    package let history: TimelineHistory
    package let segmentSize: UInt64

    private let connection: ConnectionString
    private let time: any TimeSource

    private static let timeout = Duration.seconds(10)

    package init(_ connection: ConnectionString, time: any TimeSource) async throws(SQLError) {
        var parameters = connection
        parameters["replication"] = "1"
        // With the member's name, the connection would match `synchronous_standby_names`.
        parameters["application_name"] = ConnectionPurpose.patroni.rawValue
        let deadline = time.now + Self.timeout
        let session = try await SQLConnection.open(parameters, by: deadline, time: time)
        let identity = try await ReplicationCommands.identifySystem(session, by: deadline)
        let setting = try await session.execute("SHOW wal_segment_size", by: deadline).first?[0]
        guard let size = setting.flatMap({ ParameterNumber.integer($0, unit: "B") }), size > 0 else {
            throw .connectionLost("unexpected response to SHOW wal_segment_size")
        }
        var historyFile = ""
        if identity.timeline > Timeline(1) {
            historyFile = try await ReplicationCommands.timelineHistory(identity.timeline, on: session, by: deadline)
        }
        await session.close()
        (systemIdentifier, timeline, position) = (identity.systemIdentifier, identity.timeline, identity.lsn)
        (history, segmentSize) = (TimelineHistory(historyFile: historyFile), UInt64(size))
        (self.connection, self.time) = (connection, time)
    }

    /// Returns why the server would not send the segment with this number, or nil if it would.
    package func streamingObstacle(atSegment number: UInt64, on timeline: Timeline) async -> StreamingFailure? {
        await StreamProbe(upstream: connection, slot: nil, timeline: timeline, startLSN: LSN(number * segmentSize))
            .findStreamingObstacle(by: time.now + Self.timeout, time: time)
    }
}
