// Lets the last leader continue its timeline after a clean shutdown.

import PatroniClusterModel
import PatroniSupport

/// A start as a replica empties the unlogged tables, which PostgreSQL keeps through a clean shutdown. Without such tables, the
/// leader is promoted as Patroni promotes it, with `pre_promote`, `on_role_change` and a new timeline.
enum CleanRestart {
    static let rule = Rule(
        "continue-as-primary",
        """
        If the last leader was shut down cleanly, has unlogged tables, and would win the election, the agent acquires the \
        leader lock before it starts PostgreSQL as the primary. A start as a replica would empty those tables. The DCS, \
        the other members and the archive must all show that no WAL has followed the shutdown.
        """
    ) { situation in
        guard let replica = replicaAtEndOfTimeline(situation) else { return nil }
        guard situation.observation.timelineContinuation == .desirable else {
            return .endCycle(.examiningStoppedPrimary, again: .milliseconds(100))
        }
        switch situation.facts.lockAcquisition {
        case .held: return .endCycle(.healthiestInLeaderRace, again: .zero)
        case .lostTo: return .endCycle(.lostRace, again: .milliseconds(100))
        case .unknown(let failure): return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
        case nil: break
        }
        if let query = situation.pendingPeerQuery { return query }
        var observation = situation.observation
        observation.server = .running(replica)
        let election = Situation(observation, situation.ruleState, situation.facts).election
        let hasSuccessor = election.candidates.contains { $0.timeline ?? Timeline(1) > replica.timeline ?? Timeline(1) }
        guard election.ranking.first?.name == situation.me, !election.hasDCSLostChanges, !hasSuccessor else {
            return nil
        }
        // In failsafe mode, the first member that starts waits for the others for up to `ttl`.
        if let deadline = election.writeDeadline, deadline.remaining != nil {
            return .endCycle(deadline.reason, again: .milliseconds(200))
        }
        return election.winner == situation.me ? .act(.acquireLeaderLock, because: .healthiestInLeaderRace) : nil
    }

    /// Whether the stopped server might have data that only a start as the primary keeps.
    static func isWorthwhile(_ situation: Situation) -> Bool {
        situation.ruleState.role == .primary && situation.controlData?.state == .shutDown
            && situation.observation.timelineContinuation != nil
    }

    /// Returns the status that the stopped server would have as a replica. Returns nil unless the DCS shows that the server's
    /// shutdown checkpoint ends the cluster's newest timeline. An older copy needs a new timeline, because other WAL has
    /// followed its checkpoint.
    private static func replicaAtEndOfTimeline(_ situation: Situation) -> RunningServer? {
        let (me, observation) = (situation.me, situation.observation)
        guard situation.isLeaderLockFree, !situation.isPaused, !situation.isStandbyCluster,
            isWorthwhile(situation), situation.failoverRequest == nil,
            observation.isUnconfirmedClone != true, observation.wasRestoredWithoutLeader != true,
            let control = situation.controlData, let checkpoint = control.checkpoint,
            let cluster = situation.cluster, control.timeline == cluster.newestTimeline,
            let lastReported = cluster.status.leaderLSN, lastReported <= checkpoint
        else { return nil }
        let lastLeaders = [
            cluster.sync.leader, cluster.history?.rows.last?.newLeader, observation.unfencedLeader?.name,
        ]
        guard lastLeaders.allSatisfy({ $0?.matches(me) ?? true }) else { return nil }
        return RunningServer(
            recovery: .standby(StandbyProgress(received: nil, replayed: checkpoint)), timeline: control.timeline,
            version: 0)
    }
}
