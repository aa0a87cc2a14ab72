// The elections that would follow if the leader failed or handed over now.

import PatroniClusterModel
import PatroniSupport

extension Election {
    /// Creates the election among `replicas`, at a time at which its bounded waits have ended. Maintenance mode is ignored.
    package init(
        withoutLeaderOf cluster: Cluster, _ settings: ClusterSettings, replicas: [PeerStatus],
        request: FailoverRequest? = nil
    ) {
        var settings = settings
        settings.isPaused = false
        self.init(cluster, settings, statuses: replicas, request: request, elapsed: nil)
    }

    /// Returns why the replica would not be promoted if the leader failed, or nil if it could be. Preferences are ignored.
    package func failoverObstacle(of name: MemberName) -> PromotionObstacle? {
        guard let candidate = self[name] else { return .notQueried }
        var election = self
        election.waitsForPreferences = false
        // Streaming replicas are queried at different times, so the difference between their LSNs means nothing yet.
        for (index, other) in candidates.enumerated() where other.isReceivingWAL && candidate.isReceivingWAL {
            election.candidates[index].server = .replica(candidate.lsn)
            election.candidates[index].lastRecord = candidate.lastRecord
        }
        return election.reason(against: candidate)?.promotionObstacle(of: name, in: election)
    }

    /// Returns why the member could not take over even after it has received all WAL of the leader, or nil. It can still
    /// get the leader's timeline, so an older one is an obstacle only with `check_timeline`.
    package func readinessObstacle(of name: MemberName) -> PromotionObstacle? {
        guard let candidate = self[name] else { return .notQueried }
        let timelineShortfall = required.requiresKnownTimeline ? required.timelineShortfall(of: candidate) : nil
        return (candidate.obstacle ?? required.replacement(of: candidate) ?? timelineShortfall)?
            .promotionObstacle(of: name, in: self)
    }

    /// Returns why the leader does not hand over to the member, or nil. The lag limit applies to a manual failover too
    /// (HA-111). A switchover also needs the votes that the election will require.
    func handoverObstacle(of name: MemberName) -> PromotionObstacle? {
        if let obstacle = readinessObstacle(of: name) { return obstacle }
        if let lag = self[name].flatMap(required.excessLag) { return .tooFarBehind(lag) }
        let election = afterCatchingUp
        return election[name].flatMap { election.missingListing(of: $0) ?? election.missingVotes(of: $0) }?
            .promotionObstacle(of: name, in: election)
    }

    /// This election after every replica has received all WAL of the leader.
    var afterCatchingUp: Election {
        var election = self
        for (index, candidate) in candidates.enumerated() where candidate.isReplica {
            election.candidates[index].server = .replica(required.leaderLSN)
            election.candidates[index].timeline = required.recordedTimeline
            (election.candidates[index].replayedLSN, election.candidates[index].lastRecord) = (nil, nil)
        }
        return election
    }
}

extension Situation {
    /// Returns the election that would follow if this leader stopped now, among the peers that satisfy `isIncluded`.
    func electionWithoutThisLeader(where isIncluded: (PeerStatus) -> Bool = { _ in true }) -> Election {
        Election(
            withoutLeaderOf: cluster ?? Cluster(), settings, replicas: (facts.peers ?? []).filter(isIncluded),
            request: dueFailoverRequest)
    }
}

extension PeerStatus {
    /// Creates the status of a replica from its member key, for decisions that cannot query the member.
    init(publishedBy member: Member) {
        var response = PeerResponse(
            isInRecovery: true, position: member.position, timeline: member.timeline, tags: member.tags,
            hasWatchdogFailed: member.sealedFailoverStatus?.hasWatchdogFailed == true)
        response.site = member.site
        response.replayedPosition = member.replayedPosition
        self.init(name: member.name, response: response)
    }
}
