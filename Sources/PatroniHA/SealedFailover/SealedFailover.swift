// Rules for sealed failover, in which a listed standby takes over from an unreachable leader before the lease expires.

import PatroniClusterModel
import PatroniSupport

/// With synchronous replication, sealed failover cannot lose a commit (docs/dev/model has the proof):
///
/// 1. A standby that has sealed receives no more WAL from the leader until `/sync` has a newer version.
///
/// 2. When q + 1 of the standbys in `/sync` have sealed on one version, the others are too few to confirm a commit.
///    Every commit acknowledged earlier is on at least one of the q + 1.
///
/// 3. The most advanced of them therefore has every acknowledged commit. It replaces `/sync` with a write that is
///    conditional on that version. A leader that is still alive has written a newer version, so the write fails.
///
/// With asynchronous replication, one seal is enough, and data loss is limited as in a regular election.
///
/// ``PrimaryWriteDeadline`` explains why two members never accept writes at the same time.
enum SealedFailover {
    static let table = RuleTable(
        "sealed-failover",
        """
        Another member holds the leader lock but is unreachable, and a sealed failover is possible. In a sealed \
        failover, replicas stop receiving WAL from the leader (they seal), and one of them takes over without waiting \
        for the lock to expire.
        """,
        when: applies, takeoverOutcomeRules + sealingRules + eligibilityRules + asynchronousRules + synchronousRules)

    private static func applies(_ situation: Situation) -> Bool {
        guard let cluster = situation.cluster, let leader = situation.leader,
            !situation.holdsLeaderLock || situation.facts.lockAcquisition != nil,
            situation.job == nil, situation.runningServer?.standby != nil
        else { return false }
        // After a DCS restore or a clone, the takeover list can name a replica that lacks acknowledged commits.
        guard situation.observation.dcsRollback == nil, situation.observation.isUnconfirmedClone != true else {
            return false
        }
        if situation.isSealed || situation.hasPerformed(.takeOverInSealedFailover) { return true }
        guard situation.observation.sealedFailover.unreachableLeader == leader else { return false }
        if situation.settings.takeoverListKey == .successors {
            return cluster.successors.isLed(by: leader) && cluster.successors.hasStandby(situation.me)
                && cluster.sealedFailoverObstacle(situation.settings) == nil
        }
        return isLeaderInSyncKey(situation) || newLeaderInSyncKey(situation) != nil
            || cluster.sealedFailoverObstacle(situation.settings) == nil
    }

    private static func isLeaderInSyncKey(_ situation: Situation) -> Bool {
        situation.settings.isSynchronous && situation.settings.allowsSealedFailover && !situation.isPaused
            && situation.cluster?.sync.leader?.matches(situation.me) == true
    }

    /// Returns the member that has replaced the unreachable leader in `/sync` while the old leader still holds the
    /// leader lock.
    private static func newLeaderInSyncKey(_ situation: Situation) -> MemberName? {
        guard situation.settings.isSynchronous, situation.settings.allowsSealedFailover, !situation.isPaused,
            let leader = situation.leader,
            let successor = situation.cluster?.sync.leader, !successor.matches(leader), !successor.matches(situation.me)
        else { return nil }
        return successor
    }

    /// Rules for the result of the takeover request.
    private static let takeoverOutcomeRules: [Rule] = [
        Rule(
            "won",
            "If this member has acquired the leader lock in a sealed failover, the agent promotes PostgreSQL."
        ) { situation in
            situation.facts.lockAcquisition == .held
                ? .act(.startJob(.promote), because: .promotedInSealedFailover) : nil
        },
        Rule(
            "undecided",
            """
            If the DCS does not respond to the takeover request in a sealed failover, the agent checks the result in \
            the next HA loop cycle.
            """
        ) { situation in
            guard case .unknown(let failure)? = situation.facts.lockAcquisition else { return nil }
            return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
        },
        Rule(
            "lost",
            """
            This member remains a replica if its takeover fails because the /sync or /successors key has changed. \
            Either the leader is still running or another replica took over first.
            """
        ) { situation in
            situation.facts.lockAcquisition == nil ? nil : .endCycle(.lostRace, again: .milliseconds(100))
        },
        Rule(
            "half-taken",
            """
            If /sync already shows this member as the leader but the leader lock still shows the old leader, the agent \
            completes the takeover. Some DCS types cannot update /sync and the lock atomically.
            """
        ) {
            situation in
            isLeaderInSyncKey(situation) ? .act(.takeOverInSealedFailover, because: .alreadyLeaderInSyncKey) : nil
        },
    ]

    private static let sealingRules: [Rule] = [
        Rule(
            "replaced-by-another",
            """
            If /sync shows that another member is taking over from the unreachable leader, the agent waits for the \
            leader lock to change. Querying the old leader would only delay the first commits on the new primary.
            """
        ) { situation in
            newLeaderInSyncKey(situation).map { .endCycle(.yieldingTakeover(to: $0), again: .milliseconds(100)) }
        },
        Rule(
            "leader-shows-itself",
            """
            This member does not start a sealed failover (fast failover) if the unreachable leader has updated the \
            /sync or /successors key since its last heartbeat. The leader might still be running, and steps down by \
            itself if necessary.
            """
        ) {
            situation in
            guard !situation.isSealed, !situation.observation.sealedFailover.maySeal, let leader = situation.leader
            else {
                return nil
            }
            return .endCycle(.leaderUnreachable(leader), again: .milliseconds(200))
        },
        Rule(
            "wait-for-the-others",
            """
            If the leader's heartbeats have just stopped, the agent waits briefly for the other replicas to detect \
            the failure too.
            """
        ) {
            situation in
            guard !situation.isSealed, !situation.observation.sealedFailover.haveAllStandbysHadTimeToDetectFailure,
                !membersPossiblyReachingLeader(situation).isEmpty,
                let leader = situation.leader
            else { return nil }
            return .endCycle(.leaderUnreachable(leader), again: .milliseconds(100))
        },
        Rule(
            "ask-who-hears-it",
            """
            Before a sealed failover (fast failover), the agent checks whether any other member can still reach the \
            leader. This avoids an unnecessary failover.
            """
        ) { situation in
            let unconfirmed = membersPossiblyReachingLeader(situation)
            guard !situation.isSealed, !unconfirmed.isEmpty, situation.facts.membersReachingLeader == nil,
                let leader = situation.leader
            else {
                return nil
            }
            return .fetch(.leaderReachability(leader, unconfirmed))
        },
        Rule(
            "heard-by-another",
            """
            If another member can still reach the leader, this member does not start a sealed failover (fast \
            failover). Only the connection between this member and the leader has failed.
            """
        ) { situation in
            guard !situation.isSealed, let leader = situation.leader,
                let other = situation.facts.membersReachingLeader?.first
            else { return nil }
            return .endCycle(.leaderReachableByOtherMember(leader, by: other), again: .milliseconds(500))
        },
        Rule(
            "not-synchronous",
            """
            A member that is not a synchronous standby takes no part in a sealed failover (fast failover), because it \
            might lack acknowledged commits.
            """
        ) { situation in
            guard let leader = situation.leader, situation.takeoverList?.hasStandby(situation.me) == false else {
                return nil
            }
            return .endCycle(.leaderUnreachable(leader), again: .milliseconds(500))
        },
        Rule(
            "seal",
            """
            If no member can reach the leader, this replica stops receiving WAL from the leader. The replica then \
            cannot confirm any further commits. This step is called sealing.
            """
        ) { situation in
            guard !situation.isSealed, let leader = situation.leader,
                let stamp = situation.takeoverList?.versionQualifiedByKey
            else { return nil }
            let seal = Seal(leader: leader, takeoverListVersion: stamp)
            // After sealing, start a new HA cycle at once to read this member's final LSN.
            return situation.hasPerformed(.sealAgainstLeader(seal))
                ? .endCycle(.sealed(against: leader), again: .zero)
                : .act(.sealAgainstLeader(seal), because: .sealed(against: leader))
        },
    ]

    private static let eligibilityRules: [Rule] = [
        Rule(
            "maintenance",
            "If maintenance mode was enabled during a sealed failover (fast failover), this member does not take over."
        ) { situation in
            guard situation.isPaused, let leader = situation.leader else { return nil }
            return .endCycle(.leaderUnreachable(leader), again: .seconds(1))
        },
        Rule(
            "too-few-seals",
            """
            If too few synchronous standbys have stopped receiving WAL from the unreachable leader, the agent waits, \
            because the remaining standbys could still confirm a commit.
            """
        ) { situation in
            guard let quorum = situation.takeoverList?.quorum else { return nil }
            let count = sealedStandbys(situation).count + 1
            return count > quorum
                ? nil : .endCycle(.tooFewSealedStandbys(count, needed: quorum + 1), again: .milliseconds(200))
        },
        Rule(
            "not-allowed",
            "If this member is tagged nofailover, it is not promoted in a sealed (fast) failover (HA-089)."
        ) { situation in
            situation.isEligibleForPromotion ? nil : .endCycle(.taggedNoFailover, again: .seconds(1))
        },
        Rule(
            "without-watchdog",
            "If a watchdog is required but unusable, this member is not promoted in a sealed (fast) failover (HA-091)."
        ) { situation in
            situation.watchdogProblem.map { .endCycle(.watchdogUnusable($0), again: .seconds(1)) }
        },
        Rule(
            "cannot-commit",
            """
            In strict mode, this member takes over early only if a replica that could confirm its commits has also \
            reported the leader as unreachable.
            """
        ) { situation in
            guard let leader = situation.leader, let cluster = situation.cluster else { return nil }
            return cluster.canCommit(afterPromoting: situation.me, situation.settings) {
                $0.sealedFailoverStatus?.unreachableLeader == leader
            } ? nil : .endCycle(.couldNotCommitAfterTakeover, again: .milliseconds(100))
        },
        Rule(
            "backing-off",
            """
            If this member's last promotion has just failed, the member leaves the takeover to another member \
            (HA-085).
            """
        ) {
            situation in
            guard let until = situation.ruleState.raceBackoffUntil, situation.observation.now < until else {
                return nil
            }
            return .endCycle(
                .backingOffAfterFailedPromotion, again: min(.seconds(1), until - situation.observation.now))
        },
        Rule(
            "older-timeline",
            """
            This member is not promoted in a sealed (fast) failover if its timeline is older than the cluster's \
            timeline or has diverged from it (HA-097).
            """
        ) { situation in
            (situation.outdatedTimelineReason ?? situation.unknownTimelineReason).map {
                .endCycle($0, again: .seconds(1))
            }
        },
    ]

    /// Rules for asynchronous replication, where the most advanced reachable replica takes over.
    private static let asynchronousRules: [Rule] = [
        Rule(
            "too-far-behind",
            """
            With asynchronous replication, this member is not promoted in a sealed failover (fast failover) if its \
            replication lag exceeds maximum_lag_on_failover.
            """
        ) {
            situation in
            let lag = situation.ownLSN.lag(behind: situation.cluster?.status.leaderLSN ?? .zero)
            guard situation.takeoverList?.key == .successors, lag > situation.settings.maximumLagOnFailover else {
                return nil
            }
            return .endCycle(.tooFarBehind(lag), again: .seconds(1))
        },
        Rule(
            "compare-with-the-others",
            """
            With asynchronous replication, the agent queries the other members before a sealed failover (fast \
            failover). This member does not take over if another member is a primary or has more WAL. At the same LSN, \
            a member in the leader's site wins, and then the higher failover priority.
            """
        ) {
            situation in
            guard situation.takeoverList?.key == .successors else { return nil }
            return RaceComparison.peerComparisonRules.lazy.compactMap { $0.decide(situation) }.first
        },
        Rule(
            "succeed",
            """
            With asynchronous replication, this member takes over if no reachable replica has more WAL. The agent \
            records the takeover by writing this member as the leader to the /successors key in the DCS.
            """
        ) { situation in
            situation.takeoverList?.key == .successors
                ? .act(.takeOverInSealedFailover, because: .takingOverAsMostAdvancedReplica) : nil
        },
    ]

    private static let synchronousRules: [Rule] = [
        Rule(
            "another-is-ahead",
            """
            If another synchronous standby in the sealed failover has more WAL, this member lets that standby take \
            over. Ties are decided by site, by failover priority, by the WAL left to replay and then by member name.
            """
        ) {
            situation in
            sealedStandbys(situation).first { isBetterCandidate($0, situation) }
                .map { .endCycle(.yieldingTakeover(to: $0.name), again: .milliseconds(200)) }
        },
        Rule(
            "take-over",
            """
            This member takes over if enough synchronous standbys have stopped receiving WAL and it has the most WAL \
            among them. It then has every acknowledged commit. The agent records the takeover by writing this member \
            as the leader to the /sync key.
            """
        ) { situation in
            guard let sync = situation.cluster?.sync else { return nil }
            let members = (sealedStandbys(situation).map(\.name) + [situation.me]).sorted()
            return .act(
                .takeOverInSealedFailover,
                because: .takingOverWithEnoughSealedStandbys(members, needed: sync.quorum + 1))
        },
    ]

    /// Returns the other members that have not reported the leader as unreachable and might still be able to reach it.
    private static func membersPossiblyReachingLeader(_ situation: Situation) -> [MemberName] {
        guard let cluster = situation.cluster, let leader = situation.leader else { return [] }
        return cluster.members.filter { member in
            member.name != situation.me && member.name != leader
                && member.sealedFailoverStatus?.unreachableLeader != leader
        }.map(\.name)
    }

    /// Returns the other synchronous standbys that have sealed (stopped receiving WAL from the leader) on the current
    /// version of `/sync`.
    ///
    /// A standby that is ahead but can never be promoted is left out. If the rest are enough for a takeover, its
    /// additional WAL was not acknowledged.
    private static func sealedStandbys(_ situation: Situation) -> [Member] {
        guard let cluster = situation.cluster, let version = cluster.sync.version else { return [] }
        return cluster.members.filter { member in
            member.name != situation.me && member.hasSealed(on: version) && cluster.sync.hasStandby(member.name)
                && (member.isEligibleForPromotion || member.timeline != situation.timeline
                    || member.position ?? .zero <= situation.ownLSN)
        }
    }

    /// Whether the other member is a better candidate than this one.
    private static func isBetterCandidate(_ other: Member, _ situation: Situation) -> Bool {
        let (theirs, own) = (other.timeline ?? Timeline(1), situation.timeline ?? Timeline(1))
        if theirs != own { return theirs > own }
        let position = other.position ?? .zero
        if position != situation.ownLSN { return position > situation.ownLSN }
        guard other.isEligibleForPromotion else { return false }
        let preference = SitePreference(current: situation.cluster?.status.currentSite)
        let (rank, ownRank) = (preference.rank(of: other.site), preference.rank(of: situation.observation.site))
        if rank != ownRank { return rank > ownRank }
        let (priority, ours) = (other.tags.failoverPriority, situation.observation.tags.failoverPriority)
        if priority != ours { return priority > ours }
        // A published backlog is never smaller than the current one, so two members never wait for each other.
        let backlog = situation.replayBacklog(ofMemberThatReplayed: other.replayedPosition)
        let isCompared = sealedStandbys(situation).allSatisfy { $0.sealedFailoverStatus?.comparesReplay == true }
        return isCompared && backlog != situation.replayBacklog
            ? backlog < situation.replayBacklog : other.name < situation.me
    }
}
