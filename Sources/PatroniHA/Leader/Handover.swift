// A primary has written its last WAL record: may it release the leader key before the postmaster has ended?

import PatroniClusterModel
import PatroniSupport

/// The end of a cleanly stopped primary's WAL, from `pg_controldata` and `pg_waldump`.
package struct ShutdownCheckpoint: Sendable, Hashable, Codable {
    /// Where the shutdown checkpoint stands.
    package var location: LSN
    /// The last record before it when that is a switch to a new segment, else the checkpoint itself. This is the position that
    /// the store gets, because a replica may never see what follows a switch (HA-320, HA-385).
    package var lastPosition: LSN

    private enum CodingKeys: String, CodingKey { case location, lastPosition }

    package init(location: LSN, lastPosition: LSN? = nil) {
        self.location = location
        self.lastPosition = lastPosition ?? location
    }
}

/// Releases the leader key at the earliest safe moment: `pg_control` says "shut down", so nothing will be written any
/// more, and a member that may lead has received everything (HA-013, HA-141). Both a graceful demotion and the end of
/// the agent use it.
package struct Handover: Sendable, Hashable {
    package var me: MemberName
    package var cluster: Cluster
    package var settings: ClusterSettings
    package var checkpoint: ShutdownCheckpoint
    /// When `pg_control` was first seen to say "shut down".
    package var since: Moment

    package enum Answer: Sendable, Hashable {
        /// The member `to` has everything. Release the key now, with the position of the last record.
        case release(to: MemberName, position: LSN)
        /// No candidate has everything yet; ask again after this, as long as the postmaster still runs. Once it has ended,
        /// the key is released in any case.
        case askAgain(after: Duration)
        /// There is no candidate to ask.
        case nobodyToAsk
    }

    /// The members to ask: the candidate an operator named, else every member that may lead.
    package var candidates: [Member] {
        let candidacy = Candidacy(cluster, settings)
        return cluster.members.filter { member in
            member.name != me && member.apiURL != nil
                && candidacy.obstacle(for: member.name, member.tags, chosen: cluster.failover?.candidate) == nil
        }
    }

    /// Judges what the candidates said at `now`.
    package func answer(_ peers: [PeerStatus], at now: Moment) -> Answer {
        let names = Set(candidates.map(\.name))
        if names.isEmpty { return .nobodyToAsk }
        let able = peers.first { names.contains($0.name) && hasEverything($0) }
        if let able { return .release(to: able.name, position: checkpoint.lastPosition) }
        return .askAgain(after: now - since < .seconds(1) ? .milliseconds(30) : .milliseconds(500))
    }

    /// The candidate must be past the checkpoint's beginning: at exactly that position it lacks the checkpoint itself, and the
    /// old primary would need a rewind afterwards. Patroni accepts that.
    private func hasEverything(_ peer: PeerStatus) -> Bool {
        guard let answer = peer.answer, answer.isInRecovery, let position = answer.position else { return false }
        let candidacy = Candidacy(cluster, settings)
        return candidacy.lastingObstacle(for: peer) == nil && candidacy.obstacle(on: answer.timeline) == nil
            && position > checkpoint.location
    }
}
