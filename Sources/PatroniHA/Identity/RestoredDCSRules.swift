// Rules for a DCS that was restored from a backup or re-created. The leader rewrites the outdated keys, and elections
// do not rely on those keys until then.

import PatroniClusterModel
import PatroniSupport

enum RestoredDCSRules {
    static let table = RuleTable(
        "restored-dcs", "The DCS has lost changes that this member has seen, and no leader has rewritten the keys.",
        when: { $0.observation.dcsRollback != nil && $0.cluster != nil && $0.job?.isDemotion != true },
        [
            Rule(
                "reclaim",
                "No other member is promoted while this leader's lease is valid, so the restored lock is out of date."
            ) { situation in
                guard !situation.holdsLeaderLock, situation.facts.lockAcquisition == nil,
                    situation.remainingLease > .zero || situation.isPrimary,
                    situation.observation.dcsRollback?.allowsReclaimingLock(
                        from: situation.leader, at: situation.observation.now)
                        == true
                else { return nil }
                return .act(.reclaimLockAfterDCSRestore, because: .reclaimingLockAfterDCSRestore)
            },
            Rule("repair", "The restored /sync can list replicas that lack acknowledged commits.") { situation in
                let leads =
                    situation.facts.lockRenewal == .held && situation.ruleState.hasLockWithoutProofOfElection != true
                guard leads || situation.facts.lockAcquisition == .held,
                    !situation.hasPerformed(.rewriteKeysAfterDCSRestore)
                else { return nil }
                return .act(.rewriteKeysAfterDCSRestore, because: .rewritingKeysAfterDCSRestore)
            },
            Rule("read-again", "This cycle's view is out of date, and a promotion must wait for the repair.") {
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
            "No leader has written to this DCS yet, so a replica waits one ttl for a primary that has a lease from the former one."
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
            "ask-after-restore", "After a restore of the DCS, only the members know which of them is current."
        ) {
            now, _ in
            now.facts.peers == nil && !now.otherMembers.isEmpty ? .fetch(.statusOfPeers) : nil
        },
        ruleAfterRollback("former-lease", "The leader from before the restore accepts writes until its lease expires.")
        {
            now, rollback in
            guard let leader = rollback.leaderBeforeRollback, leader != now.me, let end = rollback.formerLeaderLeaseEnd,
                now.observation.now < end,
                now.facts.peers?.first(where: { $0.name == leader })?.response?.isInRecovery != true
            else { return nil }
            return .endCycle(
                .waitingForOldLeaseAfterDCSRestore(leader, left: end - now.observation.now), again: .seconds(1))
        },
        ruleAfterRollback("former-timeline", "The history recorded a newer timeline before the restore.") {
            now, rollback in
            guard !now.isStandbyCluster, let recorded = rollback.historyTimelineBeforeRollback, let own = now.timeline,
                own < recorded
            else { return nil }
            return .endCycle(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
        ruleAfterRollback("ahead-after-restore", "Every member that is ahead counts, whether or not /sync lists it.") {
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
            "Enough members of the last /sync that this member saw must respond and not be ahead of it."
        ) { now, rollback in
            guard now.settings.isSynchronous, let cluster = now.cluster else { return nil }
            // Check the current `/sync` as well, because a leader might have written it after the restore. Skip that
            // check if the DCS shows an older timeline than before the restore.
            let isStale = cluster.newestTimeline < rollback.newestTimelineBeforeRollback ?? Timeline(1)
            let lists = isStale ? [rollback.syncBeforeRollback] : [rollback.syncBeforeRollback, cluster.sync]
            guard let list = lists.first(where: { !hasAllCommits(acknowledgedUnder: $0, now) }) else { return nil }
            let names = ([list.leader].compactMap(\.self) + list.standbys).filter { !$0.matches(now.me) }
            return .endCycle(.mightLackCommitsAfterDCSRestore(names), again: .seconds(1))
        },
    ]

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
        if let theirs = response.timeline, let own = situation.timeline, theirs != own { return theirs > own }
        return position > situation.ownLSN
    }

    /// Whether this member is proven to have every commit that was acknowledged while `sync` was in effect. The leader
    /// in `sync` has every such commit, and any `quorum + 1` of its standbys together have them too. This member must
    /// therefore be at least as far as that leader, or as `quorum + 1` standbys.
    private static func hasAllCommits(acknowledgedUnder sync: SyncState, _ situation: Situation) -> Bool {
        guard let leader = sync.leader else { return true }
        let behind = (situation.facts.peers ?? []).filter {
            $0.response?.position != nil && !isPeerAhead($0, situation)
        }
        let covered = behind.map(\.name) + [situation.me]
        return covered.contains { $0.matches(leader) } || covered.count(where: sync.hasStandby) > sync.quorum
    }
}

extension PeerStatus {
    /// The reason to stay out of the election when this peer is ahead.
    var reasonToLetPeerWinElection: Reason {
        response?.isInRecovery == false ? .primaryStillAlive(name) : .peerIsAhead(name)
    }
}
