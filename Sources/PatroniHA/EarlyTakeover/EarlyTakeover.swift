// Decides whether a primary is replaced before its leader lock expires. Every such route, report and forecast uses this type.

import PatroniClusterModel
import PatroniSupport

/// A failover ends every session, and the load moves with the leader. It therefore precedes the expiry of the lock only with
/// two proofs: the primary has stopped serving, and a successor is ready.
struct EarlyTakeover: Sendable {
    /// What the observers have seen of the primary during the required silence.
    enum PrimaryState: Sendable, Hashable {
        /// It has responded, sent WAL or made progress.
        case serving
        /// An observation is missing or incomplete.
        case unknown
        case stoppedServing
    }

    /// The unreplayed WAL that can be a record that was received only in part.
    fileprivate static let negligibleBacklog = ByteCount(64 << 10)

    let primary: PrimaryState
    /// The ordinary election without the primary, with every limit that the operator has set.
    let election: Election
    /// The replicas that are known to work, and can confirm the successor's commits.
    let standbys: [Candidate]
    let settings: ClusterSettings

    /// Returns why a candidate against which the election has no objection does not replace the primary now, or nil.
    func obstacle(to candidate: Candidate) -> Reason? {
        guard primary == .stoppedServing else { return .primaryMightBeServing }
        // A promotion waits for the replay anyway, and the primary might return meanwhile.
        guard candidate.hasReplayedItsWAL else { return .replayingBeforeTakeover }
        let needsStandby = settings.isSynchronous && settings.isSynchronousModeStrict
        return !needsStandby || standbys.contains { canConfirmCommits($0, of: candidate) }
            ? nil : .couldNotCommitAfterTakeover
    }

    /// The winner of the election, if it replaces the primary now.
    var successor: Candidate? {
        election.winner.flatMap { election[$0] }.flatMap { obstacle(to: $0) == nil ? $0 : nil }
    }

    /// A replica follows the new timeline only after it has replayed the old one. If it is ahead, it needs a rewind.
    private func canConfirmCommits(_ standby: Candidate, of successor: Candidate) -> Bool {
        standby.name != successor.name && standby.isReplica && standby.canBeSynchronous
            && !standby.wasDisconnected && [nil, successor.name].contains(standby.replicatesFrom)
            && CrossSitePolicy(settings.crossSiteMode, primarySite: successor.site).allows(standby.site)
            && standby.timeline == successor.timeline && standby.hasReplayedItsWAL && standby.lsn <= successor.lsn
            && standby.lsn.lag(behind: successor.lsn) <= max(settings.maximumLagOnFailover, Self.negligibleBacklog)
    }
}

extension Candidate {
    /// Even one small record can take long to replay, as for `CREATE DATABASE`. If the last record is unknown, only an LSN at a
    /// page boundary can lie inside a record.
    var hasReplayedItsWAL: Bool {
        guard let replayedLSN, replayedLSN < lastRecord?.end ?? lsn else { return true }
        return lastRecord == nil && lsn.rawValue % 8192 == 0
            && replayedLSN.lag(behind: lsn) <= EarlyTakeover.negligibleBacklog
    }
}

extension EarlyTakeover {
    /// Creates the decision of the leader's agent, for which all `replicas` are both candidates and possible standbys.
    init(from primary: PrimaryState, to replicas: [PeerStatus], _ cluster: Cluster, _ settings: ClusterSettings) {
        let election = Election(withoutLeaderOf: cluster, settings, replicas: replicas)
        self.init(primary: primary, election: election, standbys: election.candidates, settings: settings)
    }
}

extension PrimaryLiveness {
    /// Returns what the primary's own agent has observed during the last `silence`.
    func state(during silence: Duration, at now: Moment) -> EarlyTakeover.PrimaryState {
        if showsActivity(within: silence, at: now) { return .serving }
        return if case .unknown = self { .unknown } else { .stoppedServing }
    }

    /// Whether the server was last active less than `timeout` ago. A response from memory is no activity.
    package func showsActivity(within timeout: Duration, at now: Moment) -> Bool {
        switch self {
        case .noSignOfLife: false
        case .seen(_, let at): now - at < timeout
        case .respondedWithoutStorage(_, let at), .unknown(let at): at.map { now - $0 < timeout } ?? false
        }
    }
}

extension Cluster {
    /// The members that have had no heartbeat, response or WAL from the leader for `sealed_failover_silence`.
    var membersMissingLeader: [Member] {
        members.filter { leaderName != nil && $0.sealedFailoverStatus?.unreachableLeader == leaderName }
    }

    /// Returns the replicas that have the WAL up to `end`, and would be ready if the primary failed now.
    package func readySuccessors(among replicas: [PeerStatus], withWALUpTo end: LSN, _ settings: ClusterSettings)
        -> [MemberName]
    {
        let election = Election(withoutLeaderOf: self, settings, replicas: replicas)
        var standbys = election.candidates
        // The primary is still writing, and the LSNs were read at different times.
        for index in standbys.indices where standbys[index].isReplica && standbys[index].lsn > end {
            standbys[index].server = .replica(end)
        }
        let takeover = EarlyTakeover(
            primary: .stoppedServing, election: election, standbys: standbys, settings: settings)
        return takeover.election.afterCatchingUp.ranking.compactMap { takeover.election[$0.name] }
            .filter { $0.lsn >= end && takeover.obstacle(to: $0) == nil }.map(\.name)
    }

    /// Returns why no replica would take over early if the leader failed now, or nil. Member keys are published at
    /// different times, so their LSNs are not compared.
    func successorObstacle(_ settings: ClusterSettings) -> SealedFailoverObstacle? {
        let replicas = members.filter {
            $0.name != leaderName && ($0.replicationState == "streaming" || $0.timeline == leaderMember?.timeline)
        }
        let election = Election(withoutLeaderOf: self, settings, replicas: replicas.map(PeerStatus.init(publishedBy:)))
            .afterCatchingUp
        let takeover = EarlyTakeover(
            primary: .stoppedServing, election: election, standbys: election.candidates, settings: settings)
        guard let best = election.ranking.first else { return .noQualifiedSuccessor }
        return takeover.obstacle(to: best) == nil ? nil : .successorCannotCommit
    }
}
