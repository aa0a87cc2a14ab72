// Rules for when another agent might be using this member's name, either on a cloned host or on this host before a
// reboot.

import PatroniClusterModel

enum DuplicateMemberRules {
    static let table = RuleTable(
        "duplicate-member", "Another agent uses this member's name, or holds the leader lock under it.",
        when: { $0.observation.nameConflict != nil },
        [
            Rule("exit", "The other agent is running and is the original, so this one stops PostgreSQL and exits.") {
                situation in
                situation.observation.nameConflict == .originalAgentIsRunning ? .exitAgent(.memberNameIsTaken) : nil
            },
            Rule("job", "Without a lease no job can start a primary, so a running job may finish.") { situation in
                situation.job.map { .endCycle(.jobInProgress($0), again: .seconds(1)) }
            },
            Rule("stop-primary", "The holder of the lock might accept writes, so this server must not.") { situation in
                guard situation.mayBeWritable, !situation.isPaused else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .lockHeldByOtherAgent)
            },
            Rule("start-read-only", "After a reboot the lock expires, and a running replica can win the election.") {
                situation in
                guard situation.server == .stopped, situation.controlData != nil, !situation.isPaused,
                    situation.ruleState.startFailure.flatMap(situation.remainingBackoff) == nil
                else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .lockHeldByOtherAgent)
            },
            Rule("wait", "The lock is not renewed here: it expires unless its holder is running.") { _ in
                .endCycle(.lockHeldByOtherAgent, again: .seconds(1))
            },
        ])
}
