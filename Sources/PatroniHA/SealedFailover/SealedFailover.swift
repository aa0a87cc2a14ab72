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
        when: applies, takeoverOutcomeRules + sealingRules + electionRules)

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
        // A failsafe promise rules out the takeover, so a seal would only block the commits of a leader that returns.
        guard situation.observation.sealedFailover.unreachableLeader == leader,
            situation.failsafePromiseRecipient == nil
        else { return false }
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
            /sync or /successors key since its last heartbeat. The leader might still be running.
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
            the failure too. It also waits until the DCS has its own report, because a seal ends only with a DCS write.
            """
        ) {
            situation in
            let isReported = situation.cluster?.membersMissingLeader.contains { $0.name == situation.me } == true
            let awaitsOthers =
                !situation.observation.sealedFailover.haveAllStandbysHadTimeToDetectFailure
                && !membersPossiblyReachingLeader(situation).isEmpty
            guard !situation.isSealed, !isReported || awaitsOthers, let leader = situation.leader else { return nil }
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
            "seal",
            """
            If no member can reach the leader, this replica stops receiving WAL from the leader. The replica then \
            cannot confirm any further commits, nor diverge if the leader returns too late. This step is called sealing. \
            A replica first replays its WAL, unless another one needs its seal to take over.
            """
        ) { situation in
            guard !situation.isSealed, let leader = situation.leader,
                let stamp = situation.takeoverList?.versionQualifiedByKey
            else { return nil }
            let seal = Seal(leader: leader, takeoverListVersion: stamp)
            guard situation.hasPerformed(.sealAgainstLeader(seal)) || isReadyToSeal(situation) else {
                return .endCycle(.replayingBeforeTakeover, again: .milliseconds(100))
            }
            // After sealing, start a new HA cycle at once to read this member's final LSN.
            return situation.hasPerformed(.sealAgainstLeader(seal))
                ? .endCycle(.sealed(against: leader), again: .zero)
                : .act(.sealAgainstLeader(seal), because: .sealed(against: leader))
        },
        Rule(
            "not-synchronous",
            """
            A member that is not a synchronous standby does not take over in a sealed failover (fast failover), because it \
            might lack acknowledged commits.
            """
        ) { situation in
            guard let leader = situation.leader, situation.takeoverList?.hasStandby(situation.me) == false else {
                return nil
            }
            return .endCycle(.leaderUnreachable(leader), again: .milliseconds(500))
        },
    ]

    /// The steps of ``Election/reason(against:)`` for this member.
    private static let electionRules: [Rule] = [
        Rule(
            "maintenance",
            "If maintenance mode was enabled during a sealed failover (fast failover), this member does not take over."
        ) { situation in
            guard situation.isPaused, let leader = situation.leader else { return nil }
            return .endCycle(.leaderUnreachable(leader), again: .seconds(1))
        },
        ElectionSteps.eligibility(in: election),
        Rule(
            "compare-with-the-others",
            """
            With asynchronous replication, the agent queries the other members before a sealed failover (fast \
            failover), because one that has not sealed might have more WAL.
            """
        ) { situation in
            situation.takeoverList?.key == .successors ? situation.pendingPeerQuery : nil
        },
        ElectionSteps.writeDeadline(in: election),
        ElectionSteps.requiredPosition(in: election),
        ElectionSteps.rivalWithMoreWAL(in: election),
        Rule(
            "too-few-seals",
            """
            The agent waits until enough synchronous standbys have stopped receiving WAL from the unreachable leader, and \
            are at or behind this member's LSN. Otherwise the remaining standbys could have confirmed a commit that this \
            member lacks.
            """
        ) { situation in
            let election = election(situation)
            guard case .tooFewVotes(let votes, let quorum)? = election.missingVotes(of: election.own) else {
                return nil
            }
            return .endCycle(.tooFewSealedStandbys(votes + 1, needed: quorum + 1), again: .milliseconds(200))
        },
        ElectionSteps.preferredRival(in: election),
        Rule(
            "take-over",
            """
            If this member qualifies and has no better candidate to wait for, it takes over as soon as it has replayed its \
            WAL and, in strict mode, another replica can confirm its commits. The agent writes this member as the leader \
            to the /sync key, or with asynchronous replication to the /successors key.
            """
        ) { situation in
            if let reason = takeoverObstacle(situation) { return .endCycle(reason, again: .milliseconds(100)) }
            guard let list = situation.takeoverList, list.key == .sync else {
                return .act(.takeOverInSealedFailover, because: .takingOverAsMostAdvancedReplica)
            }
            let members = election(situation).candidates.map(\.name).sorted()
            return .act(
                .takeOverInSealedFailover,
                because: .takingOverWithEnoughSealedStandbys(members, needed: list.quorum + 1))
        },
    ]

    /// With synchronous replication, the candidates are the standbys that have sealed on the current version of `/sync`, with
    /// the LSNs in their member keys. An operator's request is left to the next leader.
    @Sendable private static func election(_ situation: Situation) -> Election {
        let cluster = situation.cluster ?? Cluster()
        let isSynchronous = situation.takeoverList?.key == .sync
        let sealed = cluster.members.filter {
            $0.name != situation.me && $0.hasSealed(on: cluster.sync.version) && cluster.sync.hasStandby($0.name)
        }
        let peers = isSynchronous ? sealed.map(PeerStatus.init(publishedBy:)) : situation.facts.peers ?? []
        var election = Election(situation, cluster, peers: peers, request: nil)
        (election.required.requiresKnownTimeline, election.required.allowsOlderTimeline) = (true, false)
        election.required.leaderLSN = max(
            election.required.leaderLSN, situation.observation.sealedFailover.leaderLSN ?? .zero)
        for index in election.candidates.indices where isSynchronous {
            (election.candidates[index].hasSealed, election.candidates[index].hasFinalLSN) = (true, true)
        }
        return election
    }

    /// PostgreSQL restarts the WAL receiver only at the end of the replay. If the leader returns, a replica that has sealed
    /// with a backlog therefore receives nothing until then.
    private static func isReadyToSeal(_ situation: Situation) -> Bool {
        let takeover = takeover(from: .stoppedServing, situation)
        let own = takeover.election.own
        return own.hasReplayedItsWAL
            || takeover.election.candidates.contains {
                $0.hasSealed && $0.obstacle == nil && $0.lsn >= own.lsn && takeover.obstacle(to: $0) == nil
            }
    }

    /// The seal records that no member has reached the leader. A leader that returns cancels it.
    private static func takeoverObstacle(_ situation: Situation) -> Reason? {
        let cluster = situation.cluster ?? Cluster()
        let takeover = takeover(from: situation.isSealed ? .stoppedServing : .unknown, situation)
        let election = takeover.election
        // That standby is about to seal, and would diverge. Apart from its replay, the wait is bounded, because it can fail first.
        let ahead = candidates(cluster.membersMissingLeader, situation).first {
            situation.takeoverList?.key == .sync && cluster.sync.hasStandby($0.name) && $0.name != situation.me
                && election[$0.name] == nil && $0.lsn > election.own.lsn
                && (election.waitsForPreferences || !$0.hasReplayedItsWAL)
        }
        return ahead.map { .yieldingTakeover(to: $0.name) } ?? takeover.obstacle(to: election.own)
    }

    private static func takeover(from primary: EarlyTakeover.PrimaryState, _ situation: Situation) -> EarlyTakeover {
        let cluster = situation.cluster ?? Cluster()
        // A replica that has not sealed could still receive WAL beyond the fork. This member seals if that is needed.
        let sealed = cluster.membersMissingLeader.filter {
            $0.name == situation.me || $0.hasSealed(on: cluster.sync.version)
        }
        return EarlyTakeover(
            primary: primary, election: election(situation), standbys: candidates(sealed, situation),
            settings: situation.settings)
    }

    private static func candidates(_ members: [Member], _ situation: Situation) -> [Candidate] {
        let replicas = members.map(PeerStatus.init(publishedBy:))
        return Election(withoutLeaderOf: situation.cluster ?? Cluster(), situation.settings, replicas: replicas)
            .candidates
    }

    /// Returns the other members that have not reported the leader as unreachable and might still be able to reach it.
    private static func membersPossiblyReachingLeader(_ situation: Situation) -> [MemberName] {
        guard let cluster = situation.cluster, let leader = situation.leader else { return [] }
        return cluster.members.filter { member in
            member.name != situation.me && member.name != leader
                && member.sealedFailoverStatus?.unreachableLeader != leader
        }.map(\.name)
    }
}
