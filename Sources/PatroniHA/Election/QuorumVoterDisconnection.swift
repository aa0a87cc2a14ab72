// With quorum commit, makes standbys disconnect from the former leader, so that their LSNs stop changing before an
// election compares them.

import PatroniClusterModel

/// Makes the voters (the standbys listed in `/sync`) disconnect from the former leader before their LSNs are counted in
/// an election. Otherwise a leader that has lost the leader lock could still get a commit confirmed, for example if its
/// host was suspended and PostgreSQL has not been fenced yet.
enum QuorumVoterDisconnection {
    /// Whether this member is a voter that is still receiving WAL and must disconnect.
    static func mustDisconnectFromFormerLeader(_ situation: Situation) -> Bool {
        guard isVoter(situation.me, situation),
            canDisconnectFromUpstream(situation),
            situation.runningServer?.isStreaming == true
        else { return false }
        return isStillWaitingForDisconnects(situation)
            && !situation.hasElapsed(
                lessThan: situation.settings.primaryRaceBackoff, since: situation.ruleState.leaderLockFreeSince)
    }

    /// Whether the candidate is a voter that has yet to disconnect. A member that runs Patroni never does.
    static func isPending(for voter: Candidate, _ situation: Situation) -> Bool {
        guard voter.isReceivingWAL, isVoter(voter.name, situation), isStillWaitingForDisconnects(situation) else {
            return false
        }
        let member =
            situation.cluster?.member(voter.name) ?? situation.observation.lastClusterWithLeader?.member(voter.name)
        return member?.sealedFailoverStatus != nil
    }

    /// The quorum in `/sync` applies until a leader changes it, even if the replication mode has changed since.
    private static func isVoter(_ name: MemberName, _ situation: Situation) -> Bool {
        guard situation.settings.isSynchronous, let sync = situation.cluster?.sync.includingFallback else {
            return false
        }
        return sync.hasStandby(name) && (situation.settings.synchronousMode == .quorum || sync.quorum != 0)
    }

    /// Whether the election is still waiting for voters to disconnect from the former leader. The wait has a time
    /// limit, because a voter that cannot reach the DCS does not initiate the disconnect. Such a voter loses the
    /// connection to an unresponsive leader after `wal_receiver_timeout` (one minute).
    private static func isStillWaitingForDisconnects(_ situation: Situation) -> Bool {
        situation.hasLeaderLockBeenFree(forLessThan: max(situation.settings.ttl, .seconds(60)))
    }

    /// Whether this member can disconnect from its upstream. The result is false in maintenance mode. It is also false
    /// before PostgreSQL 13, because disconnecting would require a restart.
    private static func canDisconnectFromUpstream(_ situation: Situation) -> Bool {
        !situation.isPaused && (situation.runningServer?.version ?? 0) >= 130_000
    }
}
