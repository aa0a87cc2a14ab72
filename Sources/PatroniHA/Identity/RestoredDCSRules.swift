// Rules for a DCS that was restored from a backup or re-created. The leader rewrites the outdated keys.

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
}
