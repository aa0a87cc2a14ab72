// The PostgreSQL status that the REST API reads on its own connection, and how it is merged into a snapshot.

import PatroniClusterModel
import PatroniSupport

/// The result of one status query.
package struct ServerReading: Sendable, Hashable {
    /// The server status, or nil if no connection was available, which implies nothing about the server.
    package var status: ServerStatus?
    package var walSenders: [WalSender]
    /// When the query was sent. The result does not include later changes.
    package var requestedAt: Moment

    package init(status: ServerStatus?, walSenders: [WalSender] = [], requestedAt: Moment) {
        self.status = status
        self.walSenders = walSenders
        self.requestedAt = requestedAt
    }
}

extension StatusSnapshot {
    /// Returns this snapshot updated with the reading, if that is newer than the HA loop's last observation.
    package func with(_ reading: ServerReading) -> StatusSnapshot {
        var fresh = self
        fresh.walSenders = reading.walSenders
        if let status = reading.status, reading.requestedAt >= serverObservedAt {
            fresh.server = status.keepingNewerTimeline(from: server).reporting(sharedTimeline: sharedTimeline)
            fresh.serverObservedAt = reading.requestedAt
        }
        return fresh
    }

    /// Whether PostgreSQL is queried in the current state (API-091).
    package var shouldQueryServer: Bool { [.running, .restarting, .starting].contains(state) }
}

extension ServerStatus {
    /// Keeps the newer timeline of the two, because replay never returns to an older timeline while PostgreSQL runs. If
    /// replication connections are rejected, the HA loop might have seen a newer timeline than this reading, and other
    /// members use it to evaluate this member's WAL.
    fileprivate func keepingNewerTimeline(from seen: ServerStatus) -> ServerStatus {
        guard case .running(var server) = self, !server.isPrimary, let start = server.postmasterStart,
            case .running(let earlier) = seen, earlier.postmasterStart == start, let newest = earlier.timeline,
            server.timeline.map({ $0 < newest }) ?? true
        else { return self }
        server.timeline = newest
        return .running(server)
    }

    /// Reports `shared`, the last common timeline, if this member is on a different timeline with the cluster's current
    /// ID. Other members must not mistake it for the cluster's timeline and wait for this member.
    package func reporting(sharedTimeline shared: Timeline?) -> ServerStatus {
        guard let shared, case .running(var server) = self, server.timeline == shared.next else { return self }
        server.timeline = shared
        return .running(server)
    }
}
