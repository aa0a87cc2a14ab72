// Rules for when another agent might be using this member's name, either on a cloned host or on this host before a
// reboot.

import PatroniClusterModel

enum DuplicateMemberRules {
    static let table = RuleTable(
        "duplicate-member",
        "Another agent is using this member's name, or holds the leader lock under that name.",
        when: { $0.observation.nameConflict != nil },
        [
            Rule(
                "exit",
                """
                If two running agents use the same member name, the duplicate agent stops its PostgreSQL server and \
                exits. The original agent keeps running.
                """
            ) {
                situation in
                situation.observation.nameConflict == .originalAgentIsRunning ? .exitAgent(.memberNameIsTaken) : nil
            },
            Rule(
                "job",
                """
                If another agent is using this member's name, this agent lets its running job finish. That is safe, \
                because a job cannot start a primary without the leader lock.
                """
            ) { situation in
                situation.job.map { .endCycle(.jobInProgress($0), again: .seconds(1)) }
            },
            Rule(
                "stop-primary",
                """
                If another agent holds the leader lock under this member's name, the agent demotes the local primary \
                to prevent split-brain.
                """
            ) { situation in
                guard situation.mayBeWritable, !situation.isPaused else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .lockHeldByOtherAgent)
            },
            Rule(
                "start-read-only",
                """
                The agent starts a stopped PostgreSQL server read-only if the leader lock has this member's name but \
                was acquired by another agent process, for example before a reboot. Crash recovery thus does not wait for \
                the evidence that the other agent is gone.
                """
            ) {
                situation in
                guard situation.server == .stopped, situation.controlData != nil, !situation.isPaused,
                    situation.ruleState.startFailure.flatMap(situation.remainingBackoff) == nil
                else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .lockHeldByOtherAgent)
            },
            Rule(
                "wait",
                """
                If another agent acquired the leader lock under this member's name, this agent takes no lease \
                until the other members show that the other agent is gone, or until its lease has ended.
                """
            ) { _ in
                .endCycle(.lockHeldByOtherAgent, again: .seconds(1))
            },
        ])
}
