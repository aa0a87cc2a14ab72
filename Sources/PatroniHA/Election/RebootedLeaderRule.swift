// Postpones the election while a leader that has rebooted within `ttl` is in crash recovery.

import PatroniClusterModel
import PatroniSupport

/// A rebooted leader keeps its lock, unless it runs version 1.0.0 or has found a sign of the previous agent. The other
/// members then still give it `primary_start_timeout`, as they would if it had renewed the lock (HA-148).
enum RebootedLeaderRule {
    static let rule = Rule(
        "former-leader-is-recovering",
        """
        If the former leader has rebooted before its lock expired and is still in crash recovery, this member waits for \
        up to primary_start_timeout, because it might lack commits. A replica that does not accept connections yet waits \
        for any former primary that is starting. If every member in /sync was rebuilt, this member waits for any member \
        that is starting.
        """
    ) { situation in
        guard situation.isLeaderLockFree,
            situation.hasLeaderLockBeenFree(forLessThan: situation.settings.primaryStartTimeout),
            let leader = situation.facts.peers?.first(where: { isWorthWaitingFor($0, situation) })
        else { return nil }
        return .endCycle(.formerLeaderIsRecovering(leader.name), again: .milliseconds(500))
    }

    private static func isWorthWaitingFor(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        guard peer.response?.position == nil else { return false }
        if let response = peer.response, response.isRecoveringAsLeader == true { return !response.hasWatchdogFailed }
        // The member key outlasts a stalled agent by up to `ttl`. While the old lock existed, the agent marked the key.
        guard let member = situation.cluster?.member(peer.name) else { return false }
        // If the members in `/sync` were rebuilt, any other member might have the only copy of acknowledged commits.
        if member.state == .starting, situation.isSyncKeyVoid { return true }
        let leader = situation.observation.lastClusterWithLeader?.leaderMember
        if leader?.name == peer.name, leader?.conflictingInstance != nil {
            return member.state == .starting || member.conflictingInstance != nil
        }
        // Patroni never elects a replica that has no snapshot, so its former primary always wins, with all commits.
        return situation.server.loginRefusal?.isAwaitingSnapshot == true && member.state == .starting
            && [.primary, .demoted].contains(member.role) && member.isEligibleForPromotion
    }

    /// Returns the new value of ``RuleState/recoveringAsLeaderSince``.
    static func recoveryStart(_ observation: Observation, _ state: RuleState) -> Moment? {
        guard !observation.server.isPrimary else { return nil }
        if case .cluster(let cluster) = observation.dcs, let leader = cluster.leaderName, leader != observation.me {
            return nil
        }
        let hasFoundOwnLock = observation.nameConflict == .lockHeldByOtherAgent && state.ownTimeline != nil
        return state.recoveringAsLeaderSince ?? (hasFoundOwnLock ? observation.now : nil)
    }
}

extension RuleState {
    /// Whether the other members have to wait for this member's crash recovery before they elect a leader.
    package func isRecoveringAsLeader(at now: Moment, _ settings: ClusterSettings) -> Bool {
        guard let since = recoveringAsLeaderSince, startFailure == nil, crashedAt == nil else { return false }
        return now - since < settings.primaryStartTimeout
    }
}

extension Situation {
    /// Whether this member held the leader lock before a reboot, and no member has been the leader since. Its promotion
    /// is not a failover, so neither `nofailover` nor `maximum_lag_on_failover` applies.
    var isReturningLeader: Bool { ruleState.recoveringAsLeaderSince != nil && observation.isUnconfirmedClone != true }
}
