// The state that the rules carry from one HA cycle to the next.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Owns the rules' `RuleState` and applies the few changes that do not come from a rule.
final class RuleStateHolder {
    private(set) var current = RuleState()
    private var hasReadDCS = false

    /// The role that the rules have assigned to this member.
    var role: MemberRole { current.role }

    /// Saves the rule state that results from the cycle's latest decision.
    func saveRuleState(from cycle: DecisionCycle) { current = cycle.ruleState }

    func recordEnd(of job: Job, _ outcome: JobOutcome, at now: Moment, settings: ClusterSettings) {
        current.recordJobEnd(job, outcome, at: now, settings: settings)
    }

    /// Checks whether the first DCS read after the agent's start shows this member as the leader. If so, records that
    /// the previous agent process held the leader lock. Later calls have no effect.
    func recordRead(of cluster: Cluster, me: MemberName) {
        guard !hasReadDCS else { return }
        hasReadDCS = true
        if cluster.leaderName == me { recordPreviousAgentWasLeader() }
    }

    func recordPreviousAgentWasLeader() { current.recordPreviousAgentHeldLock() }

    /// Prevents the rules from treating a suspended PostgreSQL as hung. If PostgreSQL was suspended during the cycle's
    /// status query, the hang timer is postponed to `cycleStart + ttl`. Even a cycle that the DCS delays ends before
    /// that time. The first status query after the suspension clears the timer.
    func adjustHangTimer(cycleStart: Moment, wasSuspended: Bool, ttl: Duration) {
        if wasSuspended {
            current.unresponsiveSince = cycleStart + ttl
        } else if let since = current.unresponsiveSince, since > cycleStart {
            current.unresponsiveSince = nil
        }
    }
}
