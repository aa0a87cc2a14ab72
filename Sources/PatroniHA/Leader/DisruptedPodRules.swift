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
                if let query = situation.pendingPeerQuery { return query }
                let election = situation.electionWithoutThisLeader().afterCatchingUp
                return election.ranking.first {
                    candidates.contains($0.name)
                        && situation.electionWithoutThisLeader().handoverObstacle(of: $0.name) == nil
                }
                .map { .act(.requestSwitchover(to: $0.name), because: .leavingDisruptedPod(for: $0.name)) }
            }
        ])

    /// Returns the streaming replicas in unaffected pods.
    private static func candidates(_ situation: Situation) -> [MemberName] {
        (situation.cluster?.members ?? []).filter {
            !$0.isPodDisrupted && $0.replicationState == "streaming"
                && situation.promotionEligibility.promotionObstacle(for: $0.name, tags: $0.tags) == nil
        }.map(\.name)
    }
}

extension Situation {
    /// Whether this replica can replace a primary in failsafe mode whose pod no longer counts as a member. That primary
    /// cannot read a switchover request, so only the end of failsafe mode makes it step down.
    func canReplacePrimaryInLostPod(_ primary: MemberName) -> Bool {
        guard let cluster, let own = cluster.member(me), own.pod != nil, !own.isPodDisrupted,
            !cluster.hasMember(primary),
            isLeaderLockFree, !isPaused, observation.dcsRollback == nil, runningServer?.isStreaming == true,
            observation.backupReplayTarget == nil, case let election = election,
            election.obstacle(of: election.own) == nil
        else { return false }
        if election.sync != nil { return !isMissingFromSyncKey }
        guard let end = observation.failsafe.promise?.leaderSlotLSNs?[primary.slotName] else { return false }
        return ownLSN.lag(behind: end) <= settings.maximumLagOnFailover
    }
}
