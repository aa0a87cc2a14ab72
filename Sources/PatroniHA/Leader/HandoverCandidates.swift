// Tracks how much WAL the candidates of a planned handover have received.

import PatroniClusterModel
import PatroniSupport

/// The members that can take over from a leader that stops on purpose, and the WAL reception of all other members.
///
/// Progress is measured at the receiver. The WAL sender shows none while a slow link drains the socket buffers.
package struct HandoverCandidates: Sendable, Hashable {
    private struct Reception: Sendable, Hashable {
        /// The highest LSN that the member has reported.
        var position: LSN?
        var advancedAt: Moment
        /// When the member last advanced while it was ready for promotion.
        var advancedAsCandidateAt: Moment
        var isResponding = false
        var isReady = false
        var isReplayBlocked = false
    }

    /// The candidate or the site that an operator specified, or otherwise all eligible members.
    package let members: [Member]
    /// All members except the leader.
    package let replicas: [Member]
    /// The candidates that get WAL only from the archive, and so only in complete segments.
    package let archiveReaders: [MemberName]
    /// Whether a candidate is ready only while no query blocks its replay. Once the primary has stopped, the promotion
    /// terminates such queries instead.
    package var requiresReplay = false
    private let cluster: Cluster
    private let settings: ClusterSettings
    private var receptions: [MemberName: Reception] = [:]

    package init(leader: MemberName, cluster: Cluster, settings: ClusterSettings) {
        let eligibility = PromotionEligibility(cluster, settings)
        (self.cluster, self.settings) = (cluster, settings)
        replicas = cluster.members.filter { $0.name != leader && $0.apiURL != nil }
        members = replicas.filter { member in
            cluster.failover?.acceptsSite(of: member) != false
                && eligibility.promotionObstacle(
                    for: member.name, tags: member.tags, requestedCandidate: cluster.failover?.candidate) == nil
        }
        archiveReaders = members.filter { Self.readsArchive($0, leader: leader, in: cluster) }.map(\.name)
    }

    package var streamingMembers: [MemberName] { members.map(\.name).filter { !archiveReaders.contains($0) } }

    /// Whether the member, or a replica from which it cascades, reads the archive instead of streaming.
    private static func readsArchive(_ member: Member, leader: MemberName, in cluster: Cluster) -> Bool {
        let upstreams = sequence(first: member) { cluster.member($0.tags.replicateFrom) }
        return upstreams.prefix(cluster.members.count).prefix { $0.name != leader }.contains {
            $0.tags.isArchiveOnly || $0.replicationState == "in archive recovery"
        }
    }

    /// Returns the first candidate that is ready for promotion and whose LSN satisfies `isSufficient`.
    package func first(among peers: [PeerStatus], where isSufficient: (LSN) -> Bool) -> MemberName? {
        peers.first { isReady($0) && $0.server.position.map(isSufficient) == true }?.name
    }

    /// Records the members' LSNs. The first record of a member counts as progress.
    package mutating func record(_ peers: [PeerStatus], at now: Moment) {
        for peer in peers {
            let position = peer.response?.position
            var reception =
                receptions[peer.name] ?? Reception(position: position, advancedAt: now, advancedAsCandidateAt: now)
            (reception.isResponding, reception.isReady) = (position != nil, isReady(peer))
            reception.isReplayBlocked = isReplayBlocked(peer)
            if let position, position > reception.position ?? .zero {
                (reception.position, reception.advancedAt) = (position, now)
                if reception.isReady { reception.advancedAsCandidateAt = now }
            }
            receptions[peer.name] = reception
        }
    }

    /// Whether none of these candidates has received WAL for `timeout` while it was ready for promotion.
    package func areStalled(_ names: [MemberName], for timeout: Duration, at now: Moment) -> Bool {
        names.allSatisfy { receptions[$0].map { now - $0.advancedAsCandidateAt >= timeout } ?? false }
    }

    /// Returns the replicas whose WAL senders can be terminated: those that have received no WAL for `timeout` and are
    /// behind a candidate that is ready for promotion. The result never contains the most advanced such candidate.
    package func expendableReplicas(stalledFor timeout: Duration, at now: Moment) -> [MemberName] {
        let best = members.compactMap { receptions[$0.name] }.filter(\.isReady).compactMap(\.position).max()
        guard let best else { return [] }
        return replicas.map(\.name).filter { name in
            isStalled(name, for: timeout, at: now) && receptions[name]?.position ?? .zero < best
        }
    }

    /// Whether the replay of every candidate is blocked.
    package var areAllBlocked: Bool {
        !members.isEmpty && members.allSatisfy { receptions[$0.name]?.isReplayBlocked == true }
    }

    /// Describes for an operator why no candidate has the WAL up to `target`.
    package func shortfall(upTo target: LSN) -> String {
        guard !members.isEmpty else { return "no member is eligible for promotion" }
        return members.map { member in
            guard let reception = receptions[member.name], reception.isResponding, let position = reception.position
            else { return "member \"\(member.name)\" does not report its LSN" }
            if reception.isReplayBlocked { return "a query on member \"\(member.name)\" is blocking WAL replay" }
            if reception.isReady, archiveReaders.contains(member.name) {
                return """
                    member "\(member.name)" has read the WAL archive only up to \(position), but the primary has reached \
                    \(target)
                    """
            }
            if reception.isReady, position == target {
                return "member \"\(member.name)\" has not received the checkpoint record at \(target)"
            }
            return !reception.isReady
                ? "member \"\(member.name)\" cannot be promoted"
                : "member \"\(member.name)\" has stopped receiving WAL at \(position), but the primary has reached \(target)"
        }.joined(separator: "; ")
    }

    private func election(among peers: [PeerStatus]) -> Election {
        Election(withoutLeaderOf: cluster, settings, replicas: peers, request: cluster.failover)
    }

    private func isReady(_ peer: PeerStatus) -> Bool {
        members.contains { $0.name == peer.name } && !peer.isPrimary && !isReplayBlocked(peer)
            && election(among: [peer]).readinessObstacle(of: peer.name) == nil
    }

    private func isReplayBlocked(_ peer: PeerStatus) -> Bool {
        requiresReplay && peer.response?.isReplayBlocked == true
    }

    private func isStalled(_ name: MemberName, for timeout: Duration, at now: Moment) -> Bool {
        receptions[name].map { now - $0.advancedAt >= timeout } ?? false
    }
}
