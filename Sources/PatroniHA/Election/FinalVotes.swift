// With quorum commit a voter's position counts only when it can't change any more.

import PatroniClusterModel

/// A leader that has lost its key can still get a commit confirmed as long as voters stream from it: its machine slept, and
/// its PostgreSQL has not been ended yet. So voters disconnect from it before their votes are counted.
enum FinalVotes {
    /// This member is a voter, and still receives WAL.
    static func isToLeave(_ now: Situation) -> Bool {
        guard RaceComparison.countsVotes(now), now.cluster?.sync.hasStandby(now.me) == true, canLeave(now),
            now.running?.isStreaming == true
        else { return false }
        return isPatient(now)
            && !now.isWithin(now.settings.primaryRaceBackoff, of: now.memory.unlockedSince)
    }

    /// Members that run Patroni never disconnect; their votes count as they are.
    static func isFinal(_ voter: PeerStatus, _ now: Situation) -> Bool {
        guard voter.answer?.isReceiving == true, isPatient(now) else { return true }
        let member = now.cluster?.member(voter.name) ?? now.observation.lastClusterWithLeader?.member(voter.name)
        return member?.sealing == nil
    }

    /// A voter that can't reach the store doesn't know that it should leave. Its receiver gives a silent leader up after
    /// `wal_receiver_timeout`, a minute.
    private static func isPatient(_ now: Situation) -> Bool {
        now.isUnlocked(forLessThan: max(now.settings.ttl, .seconds(60)))
    }

    /// PostgreSQL before 13 would need a restart to disconnect.
    private static func canLeave(_ now: Situation) -> Bool {
        !now.isPaused && (now.running?.version ?? 0) >= 130_000
    }
}
