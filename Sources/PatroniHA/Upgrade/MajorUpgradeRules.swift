// Rules for this member's part in a major version upgrade of the cluster.

import PatroniClusterModel

enum MajorUpgradeRules {
    static let table = RuleTable(
        "upgrading", "The store has the plan of a major upgrade, and this member something to do for it.",
        when: { $0.ruleState.bootstrap == .inactive && !$0.isPaused && ownUpgradeTask($0) != .nothing },
        [
            Rule(
                "old-primary", "The cluster has its new database; nothing may be written into the old one any more."
            ) { situation in
                guard ownUpgradeTask(situation) == .reinitialize, situation.mayBeWritable else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .dataPredatesMajorUpgrade)
            },
            Rule("let-the-key-go", "The old database must not lead.") { situation in
                guard ownUpgradeTask(situation) == .reinitialize, situation.holdsLeaderLock,
                    !situation.hasPerformed(.releaseLeaderLock)
                else { return nil }
                return .act(.releaseLeaderLock, because: .dataPredatesMajorUpgrade)
            },
            Rule("retry-later", "A copy just failed; the same a moment later would fail again.") { situation in
                guard ownUpgradeTask(situation) == .reinitialize, let failure = situation.ruleState.cloneFailure,
                    let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.cloneFailed(failure.reason), again: left)
            },
            Rule(
                "copy-anew",
                "The old database can't follow the new one. It stays until there is something to copy: it may be the last."
            ) { situation in
                guard ownUpgradeTask(situation) == .reinitialize, let leader = situation.cluster?.leaderMember,
                    leader.name != situation.me,
                    leader.isRunning, leader.role == .primary, leader.connectionURL != nil
                else { return nil }
                return .act(
                    .startJob(.reinitialize(from: .leader(leader.name))), because: .cloningUpgradedLeader(leader.name))
            },
            Rule("wait", "The new primary is about to start.") { situation in
                ownUpgradeTask(situation) == .reinitialize
                    ? .endCycle(.dataPredatesMajorUpgrade, again: .seconds(1)) : nil
            },
            Rule("convert", "This member leads, so it brings the database to the new version.") { situation in
                guard ownUpgradeTask(situation) == .runPgUpgrade, let upgrade = situation.cluster?.upgrade else {
                    return nil
                }
                return .act(.startJob(.majorUpgrade), because: .upgrading(to: upgrade.targetVersion))
            },
        ])

    static func dataPredatesUpgrade(_ situation: Situation) -> Bool { ownUpgradeTask(situation) == .reinitialize }

    private static func ownUpgradeTask(_ situation: Situation) -> MajorUpgrade.Task {
        guard let cluster = situation.cluster, let upgrade = cluster.upgrade else { return .nothing }
        // Ignore an upgrade plan from before the cluster was re-created.
        if upgrade.hasReplacedOldDatabase, cluster.systemIdentifier != upgrade.newSystemIdentifier { return .nothing }
        let isLeader =
            situation.isPrimary && situation.holdsLeaderLock && situation.facts.lockRenewal == .held
            && situation.server.loginRefusal == nil
        return upgrade.memberTask(systemIdentifier: situation.systemIdentifier, isLeader: isLeader)
    }
}
