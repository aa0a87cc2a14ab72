// Moves the leader away from a pod that Kubernetes is about to remove, but whose kubelet cannot stop it.

import PatroniClusterModel
import PatroniSupport

enum DisruptedPodRules {
    /// After an outage of the API server, the kubelets report again within about half of this time. It is also the
    /// interval between two attempts.
    static let handoverDelay = Duration.seconds(20)

    static let table = RuleTable(
        "disrupted-pod",
        """
        This member has been the leader for 20 s while Kubernetes reports its node as not ready, or its pod as \
        terminating.
        """,
        when: { situation in
            guard let since = situation.ruleState.leadingInDisruptedPodSince else { return false }
            return !situation.hasElapsed(lessThan: handoverDelay, since: since) && situation.facts.lockRenewal == .held
                && situation.runningServer != nil && situation.job == nil && !situation.isPaused
                && situation.failoverRequest == nil && situation.cluster?.operation == .idle
        },
        [
            Rule(
                "request-switchover",
                "If a replica in an unaffected pod can be promoted, the agent requests a switchover to that replica."
            ) { situation in
                let candidates = candidates(situation)
                if candidates.isEmpty { return nil }
                guard let peers = situation.facts.peers else { return .fetch(.statusOfPeers) }
                return candidates.first { member in
                    peers.contains { $0.name == member.name && situation.promotionObstacle(for: $0) == nil }
                }
                .map { .act(.requestSwitchover(to: $0.name), because: .leavingDisruptedPod(for: $0.name)) }
            }
        ])

    /// Returns the streaming replicas in unaffected pods, in the order of an election between equal LSNs.
    private static func candidates(_ situation: Situation) -> [Member] {
        let preference = SitePreference(current: situation.observation.site)
        func rank(_ member: Member) -> (Int, Int) { (preference.rank(of: member.site), member.tags.failoverPriority) }
        return (situation.cluster?.members ?? []).filter {
            !$0.isPodDisrupted && $0.replicationState == "streaming"
                && situation.promotionEligibility.promotionObstacle(for: $0.name, tags: $0.tags) == nil
        }.sorted { rank($0) > rank($1) }
    }
}

extension Situation {
    /// Whether an election prefers other members to this one because of the state of its pod.
    func avoidsPod(of name: MemberName) -> Bool {
        cluster?.member(name)?.isPodDisrupted == true && cluster?.members.lastToStop != name
    }

    /// Whether this replica can replace a primary in failsafe mode whose pod no longer counts as a member. That primary
    /// cannot read a switchover request, so only the end of failsafe mode makes it step down.
    func canReplacePrimaryInLostPod(_ primary: MemberName) -> Bool {
        guard let cluster, let own = cluster.member(me), own.pod != nil, !own.isPodDisrupted,
            !cluster.hasMember(primary),
            isLeaderLockFree, !isPaused, observation.dcsRollback == nil, runningServer?.isStreaming == true,
            isEligibleForPromotion, watchdogProblem == nil, observation.isUnconfirmedClone != true,
            observation.backupReplayTarget == nil, cluster.unreadablePlanKey == nil,
            !promotionEligibility.isMissingFromFailsafeKey(me)
        else { return false }
        if usesSynchronousReplication { return !isMissingFromSyncKey }
        guard let end = observation.failsafe.promise?.leaderSlotLSNs?[primary.slotName] else { return false }
        return ownLSN.lag(behind: end) <= settings.maximumLagOnFailover
    }
}
