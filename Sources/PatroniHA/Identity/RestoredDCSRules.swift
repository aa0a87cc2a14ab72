// Rules for a DCS that was restored from a backup or re-created. The leader rewrites the outdated keys, and elections
// do not rely on those keys until then.

import PatroniClusterModel
import PatroniSupport

enum RestoredDCSRules {
    static let table = RuleTable(
        "restored-dcs",
        """
        The DCS has lost recent changes, for example because it was restored from a backup, and no leader has \
        rewritten the keys yet.
        """,
        when: { $0.observation.dcsRollback != nil && $0.cluster != nil && $0.job?.isDemotion != true },
        [
            Rule(
                "reclaim",
                """
                If this member held the leader lock and the lock was lost with the recent DCS changes, the agent \
                reclaims the lock. No other member can have been promoted while the lock was valid.
                """
            ) { situation in
                guard !situation.holdsLeaderLock, situation.facts.lockAcquisition == nil,
                    situation.remainingLease > .zero || situation.isPrimary,
                    situation.observation.dcsRollback?.allowsReclaimingLock(
                        from: situation.leader, at: situation.observation.now)
                        == true
                else { return nil }
                return .act(.reclaimLockAfterDCSRestore, because: .reclaimingLockAfterDCSRestore)
            },
            Rule(
                "repair",
                """
                If the DCS has lost recent changes, the leader rewrites the cluster's keys, because the restored \
                /sync key might list replicas that lack acknowledged commits.
                """
            ) { situation in
                let leads =
                    situation.facts.lockRenewal == .held && situation.ruleState.hasLockWithoutProofOfElection != true
                guard leads || situation.facts.lockAcquisition == .held,
                    !situation.hasPerformed(.rewriteKeysAfterDCSRestore)
                else { return nil }
                return .act(.rewriteKeysAfterDCSRestore, because: .rewritingKeysAfterDCSRestore)
            },
            Rule(
                "read-again",
                """
                After reclaiming the leader lock or rewriting the keys of a restored DCS, the agent reads the DCS \
                again. A promotion must not be based on outdated information.
                """
            ) {
                situation in
                let mightPromote =
                    situation.hasPerformed(.rewriteKeysAfterDCSRestore) && !situation.isPrimary && situation.job == nil
                guard situation.hasPerformed(.reclaimLockAfterDCSRestore) || mightPromote else { return nil }
                return .endCycle(.rewritingKeysAfterDCSRestore, again: .milliseconds(100))
            },
        ])

    /// The additional rules of an election after the DCS was restored or re-created. A manual failover overrides these
    /// rules.
    static let electionRules: [Rule] = [
        Rule(
            "empty-dcs",
            """
            If no leader has written to this DCS yet, a replica waits for ttl seconds before the election. A running \
            primary might still hold a valid leader lock from the previous DCS.
            """
        ) { situation in
            guard situation.observation.dcsRollback == nil, situation.cluster?.configuration == nil,
                situation.ruleState.ownTimeline == nil,
                !situation.isStandbyCluster, !LeaderRace.isManualFailoverToSelf(situation),
                let since = situation.ruleState.leaderLockFreeSince,
                situation.hasElapsed(lessThan: situation.settings.ttl, since: since)
            else { return nil }
            return .endCycle(
                .waitingForPrimaryInEmptyDCS(left: since + situation.settings.ttl - situation.observation.now),
                again: .seconds(1)
            )
        },
        ruleAfterRollback(
            "ask-after-restore",
            """
            If the DCS was restored, the agent queries the other members before the election, because the state in \
            the DCS is out of date.
            """
        ) {
            now, _ in
            now.pendingPeerQuery
        },
        ruleAfterRollback(
            "former-lease",
            """
            If the DCS was restored and the previous leader might still be a primary, the agent postpones the \
            election until that leader's lock has expired.
            """
        ) {
            now, rollback in
            guard let leader = rollback.leaderBeforeRollback, leader != now.me, let end = rollback.formerLeaderLeaseEnd,
                now.observation.now < end,
                now.facts.peers?.first(where: { $0.name == leader })?.response?.isInRecovery != true
            else { return nil }
            return .endCycle(
                .waitingForOldLeaseAfterDCSRestore(leader, left: end - now.observation.now), again: .seconds(1))
        },
        ruleAfterRollback(
            "former-timeline",
            """
            After a DCS restore, this member is not promoted if its timeline is older than the cluster's timeline was \
            before the restore.
            """
        ) {
            now, rollback in
            guard !now.isStandbyCluster, let recorded = rollback.historyTimelineBeforeRollback, let own = now.timeline,
                own < recorded
            else { return nil }
            return .endCycle(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
        ruleAfterRollback(
            "ahead-after-restore",
            """
            After a DCS restore, this member is not promoted if another member is a primary. It is also not promoted \
            if a member that is eligible for promotion has more WAL. Both checks include members that /sync does not \
            list.
            """
        ) {
            now, _ in
            let better = now.facts.peers?.first { peer in
                isPeerAhead(peer, now)
                    && (peer.response?.isInRecovery == false
                        || now.promotionEligibility.permanentPromotionObstacle(for: peer) == nil)
            }
            return better.map { .endCycle($0.reasonToLetPeerWinElection, again: .seconds(1)) }
        },
        ruleAfterRollback(
            "unconfirmed-after-restore",
            """
            After a DCS restore with synchronous replication, this member might lack acknowledged commits. It is not \
            promoted until enough members from the last known /sync key are confirmed to be at or behind its LSN.
            """
        ) { now, rollback in
            guard now.settings.isSynchronous, let cluster = now.cluster else { return nil }
            // Check the current `/sync` as well, because a leader might have written it after the restore. Skip that
            // check if the DCS shows an older timeline than before the restore.
            let isStale = cluster.newestTimeline < rollback.newestTimelineBeforeRollback ?? Timeline(1)
            let lists = isStale ? [rollback.syncBeforeRollback] : [rollback.syncBeforeRollback, cluster.sync]
            return waitDecisionIfCommitsMightBeMissing(acknowledgedUnder: lists, now)
        },
    ]

    /// Protects the commits if this member was down when the changes that the DCS has lost were made.
    static let restoreReportedByPeerRule = Rule(
        "restore-reported-by-peer",
        """
        If another member reports a /sync key that a DCS restore has lost, this member is not promoted until enough \
        members from that key are confirmed to be at or behind its LSN.
        """
    ) { situation in
        guard situation.settings.isSynchronous, !LeaderRace.isManualFailoverToSelf(situation) else { return nil }
        let lists = (situation.facts.peers ?? []).compactMap { $0.response?.syncBeforeDCSRestore }
        return waitDecisionIfCommitsMightBeMissing(acknowledgedUnder: lists, situation)
    }

    /// Protects a committed restore or major upgrade if this member was down during it, and the DCS has lost its plan.
    static let replacementReportedByPeerRule = Rule(
        "replacement-reported-by-peer",
        """
        If another member reports that a restore or a major upgrade has replaced this member's data, this member is not \
        promoted, even though the DCS has lost the plan.
        """
    ) { situation in
        guard let own = situation.systemIdentifier, !situation.isStandbyCluster else { return nil }
        for response in (situation.facts.peers ?? []).compactMap(\.response) {
            guard let replaced = response.replacedData else { continue }
            if replaced.systemIdentifiers.contains(own) {
                return .endCycle(.dataPredatesMajorUpgrade, again: .seconds(1))
            }
            if let first = replaced.beforeTimeline, situation.timeline ?? first < first {
                return .endCycle(.dataPredatesRestore, again: .seconds(1))
            }
        }
        return nil
    }

    static let manualFailoverToReplacedDataRule = Rule(
        "candidate-has-replaced-data",
        """
        The candidate of a manual failover queries the other members, and is not promoted if one of them reports that a \
        restore or a major upgrade has replaced its data.
        """
    ) { situation in
        guard LeaderRace.isManualFailoverToSelf(situation) else { return nil }
        return situation.pendingPeerQuery ?? replacementReportedByPeerRule.decide(situation)
    }

    private static func waitDecisionIfCommitsMightBeMissing(
        acknowledgedUnder lists: [SyncState], _ situation: Situation
    ) -> Decision? {
        guard let list = lists.first(where: { !hasAllCommits(acknowledgedUnder: $0, situation) }) else { return nil }
        let names = ([list.leader].compactMap(\.self) + list.standbys).filter { !$0.matches(situation.me) }
        return .endCycle(.mightLackCommitsAfterDCSRestore(names), again: .seconds(1))
    }

    private static func ruleAfterRollback(
        _ name: String, _ sentence: String, decide: @escaping @Sendable (Situation, DCSRollback) -> Decision?
    ) -> Rule {
        Rule(name, sentence) { situation in
            guard let rollback = situation.observation.dcsRollback, !LeaderRace.isManualFailoverToSelf(situation) else {
                return nil
            }
            return decide(situation, rollback)
        }
    }

    private static func isPeerAhead(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        guard let response = peer.response, let position = response.position else { return false }
        if !response.isInRecovery { return true }
        // The replicas of a standby cluster keep receiving WAL, so their LSNs cannot be compared exactly.
        if situation.isStandbyCluster { return false }
        return peer.hasNewerTimeline(than: situation.timeline) ?? (position > situation.ownLSN)
    }

    /// Whether this member is proven to have every commit that was acknowledged while `sync` was in effect. The leader
    /// in `sync` has every such commit, and any `quorum + 1` of its standbys together have them too. This member must
    /// therefore be at least as far as that leader, or as `quorum + 1` standbys.
    private static func hasAllCommits(acknowledgedUnder sync: SyncState, _ situation: Situation) -> Bool {
        guard let leader = sync.leader else { return true }
        let behind = (situation.facts.peers ?? []).filter {
            $0.response?.position != nil && $0.response?.isUnconfirmedClone != true && !isPeerAhead($0, situation)
        }
        let covered = behind.map(\.name) + [situation.me]
        return covered.contains { $0.matches(leader) } || covered.count(where: sync.hasStandby) > sync.quorum
    }
}

extension PeerStatus {
    /// Returns nil if the timelines are equal or one is unknown, in which case the LSNs determine the order.
    func hasNewerTimeline(than own: Timeline?) -> Bool? {
        guard let theirs = response?.timeline, let own, theirs != own else { return nil }
        return theirs > own
    }

    /// The reason to stay out of the election when this peer is ahead.
    var reasonToLetPeerWinElection: Reason {
        response?.isInRecovery == false ? .primaryStillAlive(name) : .peerIsAhead(name)
    }
}
