// Postpones the election after maintenance mode while the former leader's PostgreSQL runs without its agent.

import PatroniClusterModel

/// The fencer and the watchdog are disabled in maintenance mode, so the expiry of the leader lock does not prove that a
/// leader that was last seen in that mode has stopped accepting writes.
enum UnfencedLeaderRule {
    static let rule = Rule(
        "unfenced-former-leader",
        """
        If the former leader's agent stopped responding in maintenance mode and its PostgreSQL is still running, this \
        member is not promoted automatically, because nothing would stop the writes on that server.
        """
    ) { situation in
        guard !situation.isPaused, !situation.isPrimary, !situation.isStandbyCluster,
            !LeaderRace.isManualFailoverToSelf(situation), let leader = leaderLastSeenInMaintenanceMode(situation)
        else { return nil }
        guard let isRunning = situation.facts.isFormerLeaderServerRunning else {
            return .fetch(.serverOfFormerLeader(leader))
        }
        guard isRunning else { return nil }
        guard let peers = situation.facts.peers else { return .fetch(.statusOfPeers) }
        if peers.contains(where: { $0.name == leader && $0.response != nil }) { return nil }
        return .endCycle(.formerLeaderRunsWithoutAgent(leader), again: .seconds(1))
    }

    /// The leader's member key decides, because maintenance mode can end before the leader lock expires.
    private static func leaderLastSeenInMaintenanceMode(_ situation: Situation) -> MemberName? {
        guard let leader = situation.observation.lastClusterWithLeader?.leaderMember, leader.isPaused,
            leader.name != situation.me
        else { return nil }
        return leader.name
    }
}
