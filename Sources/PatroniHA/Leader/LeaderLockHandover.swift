// Decides whether a primary that has written its last WAL record can release the leader lock before the postmaster
// exits.

import PatroniClusterModel
import PatroniSupport

/// The end of a cleanly stopped primary's WAL, from `pg_controldata` and `pg_waldump`.
package struct ShutdownCheckpoint: Sendable, Hashable, Codable {
    /// The LSN of the shutdown checkpoint.
    package var location: LSN
    /// The LSN that the leader publishes in the DCS as its last position. This is normally the LSN of the shutdown
    /// checkpoint. If a WAL segment switch directly precedes the checkpoint, the LSN of the switch record is used,
    /// because a replica might never receive later WAL (HA-320, HA-385).
    package var lastLeaderLSN: LSN

    private enum CodingKeys: String, CodingKey { case location, lastLeaderLSN = "lastPosition" }

    package init(location: LSN, lastLeaderLSN: LSN? = nil) {
        self.location = location
        self.lastLeaderLSN = lastLeaderLSN ?? location
    }

    /// Whether WAL that ends at `position` contains the checkpoint record. A replica at exactly ``location`` lacks it,
    /// so the old primary would need a rewind after that replica's promotion.
    func isContained(inWALUpTo position: LSN) -> Bool { position > location }
}

/// Decides when a stopping primary can release the leader lock, during a graceful demotion or an agent exit. The
/// release is safe once `pg_control` shows "shut down" and an eligible member has received all WAL (HA-013, HA-141).
package struct LeaderLockHandover: Sendable, Hashable {
    package var me: MemberName
    package var cluster: Cluster
    package var settings: ClusterSettings
    package var checkpoint: ShutdownCheckpoint
    /// When `pg_control` first showed "shut down".
    package var shutDownSince: Moment

    package enum Outcome: Sendable, Hashable {
        /// The member `to` has all WAL. Release the lock now and record the LSN of the last record.
        case releaseLock(to: MemberName, position: LSN)
        /// No candidate has all WAL yet. Query the candidates again after this delay if the postmaster is still
        /// running.
        case retry(after: Duration)
        /// There is no candidate to query.
        case noCandidates
    }

    /// The members to query.
    package var candidates: [Member] { HandoverCandidates(leader: me, cluster: cluster, settings: settings).members }

    /// Evaluates the status of the candidates at `now`.
    package func evaluate(_ peers: [PeerStatus], at now: Moment) -> Outcome {
        let candidates = HandoverCandidates(leader: me, cluster: cluster, settings: settings)
        if candidates.members.isEmpty { return .noCandidates }
        if let successor = candidates.first(among: peers, where: checkpoint.isContained(inWALUpTo:)) {
            return .releaseLock(to: successor, position: checkpoint.lastLeaderLSN)
        }
        return .retry(after: now - shutDownSince < .seconds(1) ? .milliseconds(30) : .milliseconds(500))
    }
}
