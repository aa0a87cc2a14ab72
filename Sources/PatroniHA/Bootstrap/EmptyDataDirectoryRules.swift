// Rules for a member whose data directory is empty or unreadable.

import PatroniClusterModel

enum EmptyDataDirectoryRules {
    static let table = RuleTable(
        "empty-data-directory", "The data directory is empty, unreadable or out of reach.",
        when: { $0.controlData == nil && ($0.server == .stopped || $0.observation.dataDirectory == .empty) },
        [
            Rule("vanished-paused", "In maintenance mode nothing is stopped, whatever happens to its files.") {
                situation in
                situation.isPaused && situation.server != .stopped
                    ? .endCycle(.dataDirectoryVanished, again: .seconds(1)) : nil
            },
            Rule("vanished", "The files are gone under a running server: nothing it accepts now will survive (HA-028).")
            { situation in
                guard situation.server != .stopped else { return nil }
                let mode: DemotionMode = situation.holdsLeaderLock ? .immediate : .immediateWithoutLock
                return .act(.startJob(.demote(mode)), because: .dataDirectoryVanished)
            },
            Rule("leader-without-data", "A leader without data must let a member with data lead (HA-028).") {
                situation in
                guard situation.holdsLeaderLock, !situation.hasPerformed(.releaseLeaderLock) else { return nil }
                return .act(.releaseLeaderLock, because: .releasedLockWithoutData(situation.observation.dataDirectory))
            },
            Rule("released", "The next turn sees who leads.") { situation in
                situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockWithoutData(situation.observation.dataDirectory), again: .seconds(1)) : nil
            },
            Rule("inaccessible", "A disk that can't be read is not an empty one: touch nothing (HA-391).") {
                situation in
                guard case .inaccessible(let why) = situation.observation.dataDirectory else { return nil }
                return .endCycle(.dataDirectoryInaccessible(why))
            },
            Rule(
                "unreadable",
                "Files are there, and may be data: only the operator may throw them away (HA-029)."
            ) { situation in
                guard case .systemIdentifierUnreadable(let why) = situation.observation.dataDirectory else {
                    return nil
                }
                return .endCycle(.systemIdentifierUnreadable(why))
            },
            Rule("paused", "In maintenance mode nothing is created.") { situation in
                situation.isPaused ? .endCycle(.dataDirectoryEmptyWhilePaused) : nil
            },
            Rule("claim-answered", "The race for the initialize key is decided (HA-046).") { situation in
                switch situation.facts.initializeKeyCreation {
                case nil: nil
                case .written where situation.isStandbyCluster:
                    .act(.startJob(.bootstrapStandbyLeader), because: .bootstrappingStandbyLeader)
                case .written: .act(.startJob(.bootstrap), because: .bootstrapping)
                case .conflict: .endCycle(.lostInitializeRace, again: .seconds(1))
                case .unknown(let failure): .endCycle(.initializeKeyOutcomeUnknown(failure), again: .seconds(1))
                }
            },
            Rule("create-without-watchdog", "Who may not lead creates no cluster: its first member leads it (HA-298).")
            {
                situation in
                guard situation.isLeaderLockFree, situation.cluster?.initialize == .absent,
                    situation.observation.mayBootstrap,
                    let why = situation.watchdogProblem
                else { return nil }
                return .endCycle(.watchdogUnusable(why), again: .seconds(1))
            },
            Rule("create-the-cluster", "No member has ever created this cluster: race for it (HA-045).") { situation in
                guard situation.isLeaderLockFree, situation.cluster?.initialize == .absent,
                    situation.isEligibleForPromotion,
                    situation.observation.mayBootstrap
                else { return nil }
                return .act(.createInitializeKey, because: .bootstrapping)
            },
            Rule("retry-later", "A clone just failed; the same a moment later would fail again (HA-072).") {
                situation in
                guard let failure = situation.ruleState.cloneFailure, let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.cloneFailed(failure.reason), again: left)
            },
            Rule("clone", "Copy from a replica marked for it, else from the leader (HA-064).") { situation in
                guard let leader = situation.cluster?.leaderMember, leader.name != situation.me,
                    leader.connectionURL != nil
                else {
                    return nil
                }
                // After a failed attempt, clone from the leader itself.
                let source =
                    situation.ruleState.cloneFailure == nil
                    ? cloneSource(situation, leader: leader.name) : .leader(leader.name)
                return .act(.startJob(.clone(from: source)), because: .cloning(source))
            },
            Rule("clone-without-leader", "A backup will do, unless a member is creating the cluster (HA-065).") {
                situation in
                guard situation.observation.mayCloneWithoutLeader, situation.cluster?.initialize != .inProgress else {
                    return nil
                }
                return .act(.startJob(.clone(from: .backup)), because: .cloning(.backup))
            },
            Rule("wait-for-a-leader", "There will be a leader to copy from.") { situation in
                let reason: Reason =
                    situation.isStandbyCluster ? .waitingForStandbyLeaderToBootstrap : .waitingForLeaderToBootstrap
                return .endCycle(reason, again: .seconds(1))
            },
        ])

    static func cloneSource(_ situation: Situation, leader: MemberName) -> CloneSource {
        situation.cluster?.cloneSource(for: situation.me, leader: leader) ?? .leader(leader)
    }
}

extension Cluster {
    /// Returns the clone source for `me`. A running replica tagged `clonefrom` is preferred, to reduce load on the
    /// leader (HA-064, HA-342). The first one by name is used, so that the choice is deterministic.
    package func cloneSource(for me: MemberName, leader: MemberName) -> CloneSource {
        let replica = members.first {
            $0.tags.isCloneSource && $0.isRunning && $0.connectionURL != nil && $0.name != me && $0.name != leader
        }
        return replica.map { .replica($0.name) } ?? .leader(leader)
    }
}
