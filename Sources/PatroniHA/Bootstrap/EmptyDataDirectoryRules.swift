// Rules for a member whose data directory is empty or unreadable.

import PatroniClusterModel

enum EmptyDataDirectoryRules {
    static let table = RuleTable(
        "empty-data-directory",
        "The data directory is empty, invalid or inaccessible.",
        when: { $0.controlData == nil && ($0.server == .stopped || $0.observation.dataDirectory == .empty) },
        [
            Rule(
                "vanished-paused",
                """
                In maintenance mode, if the data directory is empty while PostgreSQL is running, the agent logs a \
                warning and leaves PostgreSQL running.
                """
            ) {
                situation in
                situation.isPaused && situation.server != .stopped
                    ? .endCycle(.dataDirectoryVanished, again: .seconds(1)) : nil
            },
            Rule(
                "vanished",
                """
                If the data directory is empty while PostgreSQL is running, the agent stops PostgreSQL, because any \
                further writes would be lost (HA-028).
                """
            ) { situation in
                guard situation.server != .stopped else { return nil }
                let mode: DemotionMode = situation.holdsLeaderLock ? .immediate : .immediateWithoutLock
                return .act(.startJob(.demote(mode)), because: .dataDirectoryVanished)
            },
            Rule(
                "leader-without-data",
                """
                If the leader has no usable data directory, the agent releases the leader lock so that a member with \
                data can take over (HA-028).
                """
            ) {
                situation in
                guard situation.holdsLeaderLock, !situation.hasPerformed(.releaseLeaderLock) else { return nil }
                return .act(.releaseLeaderLock, because: .releasedLockWithoutData(situation.observation.dataDirectory))
            },
            Rule(
                "released",
                """
                After releasing the leader lock because the data directory is unusable, the agent waits for the next \
                HA loop cycle to find the new leader.
                """
            ) { situation in
                situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockWithoutData(situation.observation.dataDirectory), again: .seconds(1)) : nil
            },
            Rule(
                "inaccessible",
                """
                If the data directory cannot be accessed, the agent logs a warning and changes nothing, because the \
                directory might still contain data (HA-391).
                """
            ) {
                situation in
                guard case .inaccessible(let why) = situation.observation.dataDirectory else { return nil }
                return .endCycle(.dataDirectoryInaccessible(why))
            },
            Rule(
                "unreadable",
                """
                If the data directory contains files but no readable system identifier, the agent logs a warning and \
                leaves the files in place. An operator must repair or reinitialize the member (HA-029).
                """
            ) { situation in
                guard case .systemIdentifierUnreadable(let why) = situation.observation.dataDirectory else {
                    return nil
                }
                return .endCycle(.systemIdentifierUnreadable(why))
            },
            Rule(
                "paused",
                """
                If the data directory is empty in maintenance mode, the agent neither bootstraps a cluster nor takes \
                a base backup.
                """
            ) { situation in
                situation.isPaused ? .endCycle(.dataDirectoryEmptyWhilePaused) : nil
            },
            Rule(
                "claim-answered",
                """
                If this member has created the initialize key, the agent bootstraps the cluster. The agent waits if \
                another member created the key first, or if the DCS did not respond (HA-046).
                """
            ) { situation in
                switch situation.facts.initializeKeyCreation {
                case nil: nil
                case .written where situation.isStandbyCluster:
                    .act(.startJob(.bootstrapStandbyLeader), because: .bootstrappingStandbyLeader)
                case .written: .act(.startJob(.bootstrap), because: .bootstrapping)
                case .conflict: .endCycle(.lostInitializeRace, again: .seconds(1))
                case .unknown(let failure): .endCycle(.initializeKeyOutcomeUnknown(failure), again: .seconds(1))
                }
            },
            Rule(
                "create-without-watchdog",
                """
                If a watchdog is required but unusable, the agent does not bootstrap the cluster, because the member \
                that bootstraps becomes the leader (HA-298).
                """
            ) {
                situation in
                guard situation.isLeaderLockFree, situation.cluster?.initialize == .absent,
                    situation.observation.mayBootstrap,
                    let why = situation.watchdogProblem
                else { return nil }
                return .endCycle(.watchdogUnusable(why), again: .seconds(1))
            },
            Rule(
                "create-the-cluster",
                """
                If the cluster has not been initialized and this member is eligible to be the leader, the agent \
                tries to create the initialize key. The member that creates the key bootstraps the cluster (HA-045).
                """
            ) { situation in
                guard situation.isLeaderLockFree, situation.cluster?.initialize == .absent,
                    situation.isEligibleForPromotion,
                    situation.observation.mayBootstrap
                else { return nil }
                return .act(.createInitializeKey, because: .bootstrapping)
            },
            Rule(
                "retry-later",
                "If a base backup has just failed, the agent waits before it retries (HA-072)."
            ) {
                situation in
                guard let failure = situation.ruleState.cloneFailure, let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.cloneFailed(failure.reason), again: left)
            },
            Rule(
                "clone",
                """
                If the data directory is empty and the cluster has a leader, the agent takes a base backup from a \
                replica tagged clonefrom. If no such replica is available, the source is the leader (HA-064).
                """
            ) { situation in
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
            Rule(
                "clone-without-leader",
                """
                If the cluster has no leader and no member is bootstrapping it, the agent restores from a backup. This \
                requires a replica creation method that works without a leader (HA-065).
                """
            ) {
                situation in
                guard situation.observation.mayCloneWithoutLeader, situation.cluster?.initialize != .inProgress else {
                    return nil
                }
                return .act(.startJob(.clone(from: .backup)), because: .cloning(.backup))
            },
            Rule(
                "clone-source",
                """
                If a standby cluster has no leader, the agent takes a base backup from the remote primary. It first waits \
                up to ttl for another member to become the standby leader.
                """
            ) { situation in
                guard situation.settings.standbyCluster?.hasRemoteServer == true, situation.isLeaderLockFree,
                    let cluster = situation.cluster, cluster.systemIdentifier != nil, situation.isEligibleForPromotion,
                    cluster.members.allSatisfy({ $0.name == situation.me })
                        || !situation.hasElapsed(
                            lessThan: situation.settings.ttl, since: situation.ruleState.leaderLockFreeSince)
                else { return nil }
                return .act(.startJob(.clone(from: .remote)), because: .cloning(.remote))
            },
            Rule(
                "wait-for-a-leader",
                "If the data directory is empty and there is no source for a base backup, the agent waits for a leader."
            ) { situation in
                let reason: Reason =
                    situation.isStandbyCluster ? .waitingForStandbyLeaderToBootstrap : .waitingForLeaderToBootstrap
                return .endCycle(reason, again: .seconds(1))
            },
        ])

    static func cloneSource(_ situation: Situation, leader: MemberName) -> CloneSource {
        situation.cluster?.cloneSource(for: situation.me, in: situation.observation.site, leader: leader)
            ?? .leader(leader)
    }
}

extension Cluster {
    /// Returns the clone source for `me`. A running replica tagged `clonefrom` is preferred, to reduce load on the
    /// leader (HA-064, HA-342). The first one by name is used, so that the choice is deterministic.
    /// A source in `site` comes first, even if it is the leader (NEXT-006).
    package func cloneSource(for me: MemberName, in site: Site? = nil, leader: MemberName) -> CloneSource {
        let replicas = members.filter {
            $0.tags.isCloneSource && $0.isRunning && $0.connectionURL != nil && $0.name != me && $0.name != leader
                && currentRestore?.hasReplaced($0.timeline) != true && $0.rebuild == nil
        }
        if let site {
            if let local = replicas.first(where: { $0.site == site }) { return .replica(local.name) }
            if member(leader)?.site == site { return .leader(leader) }
        }
        return replicas.first.map { .replica($0.name) } ?? .leader(leader)
    }
}
