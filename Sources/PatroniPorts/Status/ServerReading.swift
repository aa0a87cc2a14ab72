// PostgreSQL's answer to the REST API, on a connection of its own, and how a snapshot takes it in.

import PatroniClusterModel
import PatroniSupport

/// One answer of PostgreSQL, or its silence.
package struct ServerReading: Sendable, Hashable {
    /// Nil: no connection was left to ask on, which says nothing about the server.
    package var status: ServerStatus?
    package var walSenders: [WalSender]
    /// When PostgreSQL was asked: later changes are not in the answer.
    package var asked: Moment

    package init(status: ServerStatus?, walSenders: [WalSender] = [], asked: Moment) {
        self.status = status
        self.walSenders = walSenders
        self.asked = asked
    }
}

extension StatusSnapshot {
    /// This snapshot with PostgreSQL's answer in it, if that is newer than the loop's last look.
    package func with(_ reading: ServerReading) -> StatusSnapshot {
        var fresh = self
        fresh.walSenders = reading.walSenders
        if let status = reading.status, reading.asked >= serverSeen {
            fresh.server = status.notBefore(server).told(sharing: sharedTimeline)
            fresh.serverSeen = reading.asked
        }
        return fresh
    }

    /// SQL is asked only in these states (API-091).
    package var asksServer: Bool { [.running, .restarting, .starting].contains(state) }
}

extension ServerStatus {
    /// Replay returns to no older timeline while PostgreSQL runs. Where the replication login is refused, the loop may have seen a
    /// newer one than this reading: other members judge by it whether this one's WAL counts.
    fileprivate func notBefore(_ seen: ServerStatus) -> ServerStatus {
        guard case .running(var server) = self, !server.isPrimary, let start = server.postmasterStart,
            case .running(let earlier) = seen, earlier.postmasterStart == start, let newest = earlier.timeline,
            server.timeline.map({ $0 < newest }) ?? true
        else { return self }
        server.timeline = newest
        return .running(server)
    }

    /// This member's timeline may have the number of the cluster's and yet be another one. Other members must not take it for
    /// the cluster's and wait for this member, so they are told `shared`, the last timeline in common.
    package func told(sharing shared: Timeline?) -> ServerStatus {
        guard let shared, case .running(var server) = self, server.timeline == shared.next else { return self }
        server.timeline = shared
        return .running(server)
    }
}
