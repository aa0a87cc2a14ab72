// The state that the rules carry from one HA cycle to the next.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Owns the rules' `RuleState` and applies the few changes that do not come from a rule.
final class DecisionMemory {
    private(set) var current = RuleState()
    private var hasReadDCS = false

    /// The role that the rules have assigned to this member.
    var role: MemberRole { current.role }

    /// Saves the rule state that results from the cycle's latest decision.
    func saveRuleState(from cycle: DecisionCycle) { current = cycle.ruleState }

    func recordEnd(of job: Job, _ outcome: JobOutcome, at now: Moment, settings: ClusterSettings) {
        current.recordJobEnd(job, outcome, at: now, settings: settings)
    }

    /// If the first read of the DCS shows this member as the leader, the lock belongs to the previous agent process. Later reads
    /// have no effect.
    func recordRead(of cluster: Cluster, me: MemberName) {
        guard !hasReadDCS else { return }
        hasReadDCS = true
        if cluster.leaderName == me { recordPreviousAgentWasLeader() }
    }

    func recordPreviousAgentWasLeader() { current.recordPreviousAgentHeldLock() }

    /// Keeps a suspended PostgreSQL from being treated as hung. If the cycle's status query overlapped a suspension,
    /// the start of the server's unresponsiveness is set to `ttl` after `cycleStart`. That is after the end of the
    /// cycle, however long the DCS delays the cycle. The first status query after the suspension clears that time.
    func adjustHangTimer(cycleStart: Moment, wasSuspended: Bool, ttl: Duration) {
        if wasSuspended {
            current.unresponsiveSince = cycleStart + ttl
        } else if let since = current.unresponsiveSince, since > cycleStart {
            current.unresponsiveSince = nil
        }
    }
}
