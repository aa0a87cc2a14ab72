// The PostgreSQL status that the REST API reads on its own connection, and how it is merged into a snapshot.

import PatroniClusterModel
import PatroniSupport

/// The result of one status query.
package struct ServerStatusQueryResult: Sendable, Hashable {
    /// The status of PostgreSQL, or nil if the agent had no connection available for the query. Nil does not mean that
    /// PostgreSQL is down.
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
    /// Returns a copy of this snapshot with the result of a status query applied. The server status is replaced only if
    /// the query is at least as recent as the HA loop's last observation.
    package func updated(with reading: ServerStatusQueryResult) -> StatusSnapshot {
        var fresh = self
        fresh.walSenders = reading.walSenders
        if server.loginRefusal?.isAwaitingSnapshot == true, reading.status?.running == nil { return fresh }
        if let status = reading.status, reading.requestedAt >= serverObservedAt {
            fresh.server = status.keepingNewerTimeline(from: server).reporting(
                sharedTimeline: lastTimelineSharedWithCluster)
            fresh.serverObservedAt = reading.requestedAt
        }
        return fresh
    }

    /// Whether the REST API queries PostgreSQL, which it does only while the member is running, starting or restarting
    /// (API-091).
    package var shouldQueryServer: Bool { [.running, .restarting, .starting].contains(state) && !isServerSuspended }
}

extension ServerStatus {
    /// Returns this status with the timeline of `seen` if that timeline is newer. A running replica never returns to an
    /// older timeline, but a query can report one while replication connections are rejected. Other members rely on the
    /// reported timeline to evaluate this member's WAL.
    fileprivate func keepingNewerTimeline(from seen: ServerStatus) -> ServerStatus {
        guard case .running(var server) = self, !server.isPrimary, let start = server.postmasterStartTime,
            case .running(let earlier) = seen, earlier.postmasterStartTime == start, let newest = earlier.timeline,
            server.timeline.map({ $0 < newest }) ?? true
        else { return self }
        server.timeline = newest
        return .running(server)
    }

    /// Returns this status with its timeline replaced by `shared`, the last timeline that this member has in common
    /// with the cluster. This applies if the member's timeline has the cluster's current ID but was created by a
    /// different promotion. Other members would otherwise mistake it for the cluster's timeline and wait for this
    /// member.
    package func reporting(sharedTimeline shared: Timeline?) -> ServerStatus {
        guard let shared, case .running(var server) = self, server.timeline == shared.next else { return self }
        server.timeline = shared
        return .running(server)
    }
}
