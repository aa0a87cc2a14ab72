// Rules for this member's part in a major version upgrade of the cluster.

import PatroniClusterModel

enum Upgrading {
    static let table = RuleTable(
        "upgrading", "The store has the plan of a major upgrade, and this member something to do for it.",
        when: { $0.ruleState.bootstrap == .inactive && !$0.isPaused && task($0) != .nothing },
        [
            Rule(
                "old-primary", "The cluster has its new database; nothing may be written into the old one any more."
            ) { situation in
                guard task(situation) == .reinitialize, situation.mayBeWritable else { return nil }
                return .act(.begin(.demote(.immediateWithoutLock)), because: .hasOldDatabase)
            },
            Rule("let-the-key-go", "The old database must not lead.") { situation in
                guard task(situation) == .reinitialize, situation.holdsLeaderLock,
                    !situation.hasPerformed(.releaseLeaderLock)
                else { return nil }
                return .act(.releaseLeaderLock, because: .hasOldDatabase)
            },
            Rule("retry-later", "A copy just failed; the same a moment later would fail again.") { situation in
                guard task(situation) == .reinitialize, let failure = situation.ruleState.cloneFailure,
                    let left = situation.remainingBackoff(failure)
                else { return nil }
                return .settled(.cloneFailed(failure.reason), again: left)
            },
            Rule(
                "copy-anew",
                "The old database can't follow the new one. It stays until there is something to copy: it may be the last."
            ) { situation in
                guard task(situation) == .reinitialize, let leader = situation.cluster?.leaderMember,
                    leader.name != situation.me,
                    leader.isRunning, leader.role == .primary, leader.connectionURL != nil
                else { return nil }
                return .act(
                    .begin(.reinitialize(from: .leader(leader.name))), because: .cloningUpgradedLeader(leader.name))
            },
            Rule("wait", "The new primary is about to start.") { situation in
                task(situation) == .reinitialize ? .settled(.hasOldDatabase, again: .seconds(1)) : nil
            },
            Rule("convert", "This member leads, so it brings the database to the new version.") { situation in
                guard task(situation) == .convert, let upgrade = situation.cluster?.upgrade else { return nil }
                return .act(.begin(.upgrade), because: .upgrading(to: upgrade.targetVersion))
            },
        ])

    static func hasOldDatabase(_ situation: Situation) -> Bool { task(situation) == .reinitialize }

    private static func task(_ situation: Situation) -> MajorUpgrade.Task {
        guard let cluster = situation.cluster, let upgrade = cluster.upgrade else { return .nothing }
        // Ignore an upgrade plan from before the cluster was re-created.
        if upgrade.isCommitted, cluster.systemIdentifier != upgrade.newIdentifier { return .nothing }
        let isLeader =
            situation.isPrimary && situation.holdsLeaderLock && situation.facts.lockRenewal == .held
            && situation.server.refusal == nil
        return upgrade.task(own: situation.systemIdentifier, isLeader: isLeader)
    }
}
