// Postpones the election after maintenance mode while the former leader's PostgreSQL runs without its agent.

import PatroniClusterModel

/// The fencer and the watchdog are disabled in maintenance mode, so the expiry of the leader lock does not prove that a
/// leader that was last seen in that mode has stopped accepting writes.
enum UnfencedLeaderRule {
    static let rule = Rule(
        "unfenced-former-leader",
        """
        If the former leader's agent stopped responding in maintenance mode, nothing stops the writes on that server. \
        This member is not promoted automatically until it no longer streams from the server, and the server has been \
        unreachable for retry_timeout.
        """
    ) { situation in
        guard !situation.isPaused, !situation.isPrimary, !situation.isStandbyCluster,
            !situation.isManualFailoverToSelf, let leader = situation.observation.unfencedLeader,
            leader.name != situation.me
        else { return nil }
        if let query = situation.pendingPeerQuery { return query }
        // A primary that its agent reports is covered by the write deadline.
        if situation.facts.peers?.contains(where: { $0.name == leader.name && ($0.isPrimary || !$0.mightBePrimary) })
            == true
        {
            return nil
        }
        let wait = Decision.endCycle(.formerLeaderRunsWithoutAgent(leader.name), again: .seconds(1))
        // A former standby leader streams from the other site until it is promoted.
        if situation.observation.isStreamingFromServerWithoutAgent, situation.ruleState.configuredUpstream != .remote {
            return wait
        }
        guard leader.connectionURL != nil else { return nil }
        guard let isRunning = situation.facts.isFormerLeaderServerRunning else {
            return .fetch(.serverOfFormerLeader(leader.name))
        }
        if isRunning { return wait }
        let since = situation.ruleState.formerLeaderUnreachableSince
        return situation.hasElapsed(lessThan: situation.settings.retryTimeout, since: since)
            ? .endCycle(.confirmingFormerLeaderIsDown(leader.name), again: .seconds(1)) : nil
    }
}

extension Observation {
    /// The last leader, if it was last seen in maintenance mode. Forecasts and older flight records have no saved value.
    var unfencedLeader: Member? {
        savedUnfencedLeader ?? lastClusterWithLeader?.leaderMember.flatMap { $0.isPaused ? $0 : nil }
    }

    /// Whether the WAL receiver is connected to a server that might be the unfenced leader, as opposed to a replica in a
    /// cascade. A connection to a failed host ends after the TCP keepalives or `wal_receiver_timeout`.
    var isStreamingFromServerWithoutAgent: Bool {
        guard let leader = unfencedLeader, let standby = server.running?.standby, standby.isStreaming,
            case .cluster(let cluster) = dcs
        else { return false }
        guard let upstream = standby.upstream else { return true }
        func isUpstream(_ member: Member) -> Bool {
            member.endpoint?.host == upstream.host && member.endpoint?.port == upstream.port
        }
        if leader.endpoint != nil { return isUpstream(leader) }
        return !cluster.members.contains { $0.name != leader.name && isUpstream($0) }
    }
}
