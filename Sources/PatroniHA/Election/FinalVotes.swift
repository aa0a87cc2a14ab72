// With quorum commit, a voter's LSN is used in an election only after it can no longer change.

import PatroniClusterModel

/// A leader that has lost the leader lock can still get a commit confirmed while voters stream from it, for example if
/// its host was suspended and PostgreSQL has not been fenced yet. Voters therefore disconnect from it before their
/// votes are counted.
enum FinalVotes {
    /// Whether this member is a voter that is still receiving WAL and must disconnect.
    static func mustDisconnect(_ situation: Situation) -> Bool {
        guard RaceComparison.usesQuorum(situation), situation.cluster?.sync.hasStandby(situation.me) == true, canDisconnect(situation),
            situation.runningServer?.isStreaming == true
        else { return false }
        return isWithinGracePeriod(situation)
            && !situation.isWithin(situation.settings.primaryRaceBackoff, of: situation.ruleState.unlockedSince)
    }

    /// Whether the voter's LSN is final. Members that run Patroni never disconnect, so their votes are accepted as they
    /// are.
    static func isFinal(_ voter: PeerStatus, _ situation: Situation) -> Bool {
        guard voter.response?.isReceivingWAL == true, isWithinGracePeriod(situation) else { return true }
        let member = situation.cluster?.member(voter.name) ?? situation.observation.lastClusterWithLeader?.member(voter.name)
        return member?.sealing == nil
    }

    /// Whether to keep waiting for voters to disconnect. A voter that cannot reach the DCS does not disconnect, but its
    /// WAL receiver drops an unresponsive leader after `wal_receiver_timeout`, which is one minute.
    private static func isWithinGracePeriod(_ situation: Situation) -> Bool {
        situation.isUnlocked(forLessThan: max(situation.settings.ttl, .seconds(60)))
    }

    /// PostgreSQL before 13 would need a restart to disconnect.
    private static func canDisconnect(_ situation: Situation) -> Bool {
        !situation.isPaused && (situation.runningServer?.version ?? 0) >= 130_000
    }
}
