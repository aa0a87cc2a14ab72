// Rules for this member's part in a major version upgrade of the cluster.

import PatroniClusterModel

enum MajorUpgradeRules {
    static let table = RuleTable(
        "upgrading",
        "The DCS contains the plan of a major upgrade that requires an action from this member.",
        when: { $0.ruleState.bootstrap == .inactive && (mustYield($0) || $0.isSwitchDue($0.cluster?.upgrade)) },
        [
            Rule(
                "old-primary",
                """
                If the cluster has been upgraded and this member is still a primary on the old major version, the \
                agent demotes it so that no writes go to the old data.
                """
            ) { situation in
                guard dataPredatesUpgrade(situation), situation.mayBeWritable else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .dataPredatesMajorUpgrade)
            },
            Rule(
                "let-the-key-go",
                """
                If the cluster has been upgraded and this member holds the leader lock with data from the old major \
                version, the agent releases the lock.
                """
            ) { situation in
                guard dataPredatesUpgrade(situation), situation.holdsLeaderLock,
                    !situation.hasPerformed(.releaseLeaderLock)
                else { return nil }
                return .act(.releaseLeaderLock, because: .dataPredatesMajorUpgrade)
            },
            Rule(
                "retry-later",
                "If a base backup of the upgraded primary has just failed, the agent waits before it retries."
            ) { situation in
                guard dataPredatesUpgrade(situation), let failure = situation.ruleState.cloneFailure,
                    let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.cloneFailed(failure.reason), again: left)
            },
            Rule(
                "copy-anew",
                """
                If this member has data from the old major version and the upgraded primary is running, the agent \
                reinitializes the member from that primary.
                """
            ) { situation in
                guard dataPredatesUpgrade(situation), let leader = situation.cluster?.leaderMember,
                    leader.name != situation.me,
                    leader.isRunning, leader.role == .primary, leader.connectionURL != nil
                else { return nil }
                return .act(
                    .startJob(.reinitialize(from: .leader(leader.name))), because: .cloningUpgradedLeader(leader.name))
            },
            Rule(
                "wait",
                """
                If this member has data from the old major version and the upgraded primary is not running yet, the \
                agent waits. It keeps the old data, which might be the last copy.
                """
            ) { situation in
                dataPredatesUpgrade(situation)
                    ? .endCycle(.dataPredatesMajorUpgrade, again: .seconds(1)) : nil
            },
            Rule(
                "convert",
                """
                If the leader has prepared the new cluster of a major upgrade, the agent stops PostgreSQL and runs \
                pg_upgrade.
                """
            ) { situation in
                guard let plan = situation.cluster?.upgrade, situation.isSwitchDue(plan) else { return nil }
                return .act(.startJob(.majorUpgrade), because: .upgrading(to: plan.targetVersion))
            },
        ])

    /// In maintenance mode, a member with the old data is left alone, but it must not win the leader lock. It would replace
    /// the upgraded member in `/sync`.
    private static func mustYield(_ situation: Situation) -> Bool {
        guard dataPredatesUpgrade(situation) else { return false }
        return !situation.isPaused
            || !situation.mayBeWritable && (situation.isLeaderLockFree || situation.holdsLeaderLock)
    }

    static func dataPredatesUpgrade(_ situation: Situation) -> Bool {
        guard let control = situation.controlData else { return false }
        return situation.cluster.flatMap(MajorUpgrade.current)?.hasReplaced(control) == true
    }
}
