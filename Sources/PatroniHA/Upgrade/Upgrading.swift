// Rules for this member's part in a major version upgrade of the cluster.

import PatroniClusterModel

enum Upgrading {
    static let table = RuleTable(
        "upgrading", "The store has the plan of a major upgrade, and this member something to do for it.",
        when: { $0.memory.bootstrap == .notOurs && !$0.isPaused && task($0) != .nothing },
        [
            Rule(
                "old-primary", "The cluster has its new database; nothing may be written into the old one any more."
            ) { now in
                guard task(now) == .copyAnew, now.mayBeWritable else { return nil }
                return .act(.begin(.demote(.immediateWithoutKey)), because: .hasOldDatabase)
            },
            Rule("let-the-key-go", "The old database must not lead.") { now in
                guard task(now) == .copyAnew, now.holdsLeaderKey, !now.did(.releaseLeaderKey) else { return nil }
                return .act(.releaseLeaderKey, because: .hasOldDatabase)
            },
            Rule("retry-later", "A copy just failed; the same a moment later would fail again.") { now in
                guard task(now) == .copyAnew, let failure = now.memory.cloneFailure, let left = now.backoff(failure)
                else { return nil }
                return .settled(.cloneFailed(failure.why), again: left)
            },
            Rule(
                "copy-anew",
                "The old database can't follow the new one. It stays until there is something to copy: it may be the last."
            ) { now in
                guard task(now) == .copyAnew, let leader = now.cluster?.leaderMember, leader.name != now.me,
                    leader.isRunning, leader.role == .primary, leader.connectionURL != nil
                else { return nil }
                return .act(.begin(.reinitialize(from: .leader(leader.name))), because: .copyingUpgraded(leader.name))
            },
            Rule("wait", "The new primary is about to start.") { now in
                task(now) == .copyAnew ? .settled(.hasOldDatabase, again: .seconds(1)) : nil
            },
            Rule("convert", "This member leads, so it brings the database to the new version.") { now in
                guard task(now) == .convert, let upgrade = now.cluster?.upgrade else { return nil }
                return .act(.begin(.upgrade), because: .upgrading(to: upgrade.version))
            },
        ])

    static func hasOldDatabase(_ now: Situation) -> Bool { task(now) == .copyAnew }

    private static func task(_ now: Situation) -> MajorUpgrade.Task {
        guard let cluster = now.cluster, let upgrade = cluster.upgrade else { return .nothing }
        // A plan from before the cluster was re-created does not apply.
        if upgrade.isOpen, cluster.identifier != upgrade.newIdentifier { return .nothing }
        let leads = now.isPrimary && now.holdsLeaderKey && now.facts.renewal == .held && now.server.refusal == nil
        return upgrade.task(own: now.systemIdentifier, leads: leads)
    }
}
