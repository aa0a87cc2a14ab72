// Decides whether a leader whose postmaster has exited releases the leader lock.

import PatroniClusterModel
import PatroniSupport

/// Waits while a candidate receives WAL. If none gets every commit, a switchover is cancelled. An exiting agent then
/// keeps the lock only if that prevents the promotion of a member that lacks acknowledged commits.
struct HandoverAfterExit: Sendable, Hashable {
    enum Outcome: Sendable, Hashable {
        /// Release the lock, and record `position` as the LSN that the next leader needs.
        case releaseLock(position: LSN?)
        case keepLock(reason: String)
        case queryAgain
        /// Read the members from the DCS, because they might have been stopped since the last HA cycle.
        case readMembers
    }

    /// How long the candidates can receive no WAL before the handover is abandoned. Only WAL that is in socket buffers
    /// or on a cascading replica's upstream can still arrive.
    static let streamingTimeout: Duration = .seconds(3)
    /// The same for a candidate that reads the archive, which it polls every `wal_retrieve_retry_interval` (5 s).
    static let archiveTimeout: Duration = .seconds(15)

    private let me: MemberName
    private let cluster: Cluster
    private let settings: ClusterSettings
    /// Nil if the shutdown was not clean.
    let checkpoint: ShutdownCheckpoint?
    private var candidates: HandoverCandidates
    private var peers: [PeerStatus] = []
    private var isWaitOver = false
    private var hasReadMembers = false

    init(me: MemberName, cluster: Cluster, settings: ClusterSettings, checkpoint: ShutdownCheckpoint?) {
        (self.me, self.cluster, self.settings, self.checkpoint) = (me, cluster, settings, checkpoint)
        candidates = HandoverCandidates(leader: me, cluster: cluster, settings: settings)
    }

    /// The members to query. With quorum commit, the LSNs of the other voters are needed too.
    var membersToQuery: [Member] {
        candidates.replicas.filter {
            candidates.members.contains($0) || isSynchronous && cluster.sync.hasStandby($0.name)
        }
    }

    mutating func record(_ peers: [PeerStatus], at now: Moment) -> Outcome {
        self.peers = peers
        candidates.record(peers, at: now)
        isWaitOver =
            checkpoint == nil
            || candidates.areStalled(candidates.streamingMembers, for: Self.streamingTimeout, at: now)
                && candidates.areStalled(candidates.archiveReaders, for: Self.archiveTimeout, at: now)
        if let checkpoint, hasCandidateWithEveryCommit(upTo: checkpoint) {
            return .releaseLock(position: checkpoint.lastLeaderLSN)
        }
        if cluster.failover != nil {
            guard isWaitOver else { return .queryAgain }
            return synchronousCandidatePosition.map { .releaseLock(position: $0) } ?? .keepLock(reason: shortfall)
        }
        // In synchronous mode, the election admits only a member that has every acknowledged commit.
        if isWaitOver, isSynchronous { return .releaseLock(position: checkpoint?.lastLeaderLSN) }
        let isAnyRunning = peers.contains { $0.response?.position != nil }
        return isWaitOver || !isAnyRunning && !hasReadMembers ? .readMembers : .queryAgain
    }

    /// `members` is nil if the DCS did not respond.
    mutating func record(members: [Member]?) -> Outcome {
        hasReadMembers = true
        var latest = cluster
        latest.members = members ?? cluster.members
        if !HandoverCandidates(leader: me, cluster: latest, settings: settings).members.contains(where: mightBePromoted)
        {
            return .releaseLock(position: checkpoint?.lastLeaderLSN)
        }
        return isWaitOver ? .keepLock(reason: shortfall) : .queryAgain
    }

    /// The shutdown checkpoint contains no commit, but without it the former primary needs a rewind. A streaming
    /// candidate therefore gets time to receive it. The checkpoint is never archived, because it begins a new segment.
    private func hasCandidateWithEveryCommit(upTo checkpoint: ShutdownCheckpoint) -> Bool {
        if candidates.first(among: peers, where: checkpoint.isContained(inWALUpTo:)) != nil { return true }
        let finished = peers.filter { peer in isWaitOver || candidates.archiveReaders.contains(peer.name) }
        return candidates.first(among: finished) { $0 >= checkpoint.lastLeaderLSN } != nil
    }

    private var isSynchronous: Bool { settings.isSynchronous && !cluster.sync.isEmpty }

    /// The highest LSN of a candidate that has every synchronous commit.
    private var synchronousCandidatePosition: LSN? {
        guard isSynchronous else { return nil }
        let election = Election(withoutLeaderOf: cluster, settings, replicas: peers)
        return peers.filter { peer in
            guard let candidate = election[peer.name], cluster.sync.hasStandby(peer.name) else { return false }
            return election.missingListing(of: candidate) == nil && election.missingVotes(of: candidate) == nil
                && candidates.first(among: [peer]) { _ in true } != nil
        }.compactMap(\.server.position).max()
    }

    /// A member that is unreachable from here can still reach the DCS, so only its own published state rules it out.
    private func mightBePromoted(_ member: Member) -> Bool {
        let response = peers.first { $0.name == member.name }?.response
        switch member.state {
        case nil, .running, .starting, .startingAfterCustomBootstrap, .restarting: return true
        case .stopping, .stopped, .creatingReplica: return response?.position != nil
        // After a failure, a running agent tries to start PostgreSQL again.
        default: return response != nil
        }
    }

    private var shortfall: String {
        checkpoint.map { candidates.shortfall(upTo: $0.location) }
            ?? "PostgreSQL stopped without a shutdown checkpoint, after a crash or a shutdown timeout (see the leader's log)"
    }
}
