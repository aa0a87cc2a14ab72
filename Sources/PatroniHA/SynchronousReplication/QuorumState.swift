// The state machine for quorum commit. It selects the next single change to `/sync` or PostgreSQL so that no commit can
// be lost.

/// The state of quorum commit (HA-198). Names are normalized, because PostgreSQL compares them case-insensitively.
///
/// PostgreSQL acknowledges a commit when `requiredConfirmations` of the standbys in `synchronousStandbyNames` have it.
/// A leader race is won with the votes of `quorum + 1` voters, including the winner, none of which is ahead of the
/// winner. No commit is lost if every set of `quorum + 1` voters overlaps every set of standbys that can acknowledge a
/// commit, because the winner then has everything that the common member has. ``isSafe`` checks the worst case
/// (HA-199).
///
/// As long as `/sync` has been safe, every acknowledged commit is on all voters except at most `quorum`. The next step
/// therefore needs no other state, and a restarted agent can continue after a crash between any two steps.
package struct QuorumState: Sendable, Hashable {
    /// The standbys listed in `/sync`.
    package var voters: Set<String>
    package var quorum: Int
    /// The number of standbys in `synchronous_standby_names` that every commit waits for.
    package var requiredConfirmations: Int
    /// The standbys listed in `synchronous_standby_names`.
    package var synchronousStandbyNames: Set<String>
    /// The standbys in `synchronous_standby_names` that have caught up to the LSN at which that setting last changed.
    package var caughtUpStandbys: Set<String>
    /// The standbys that should be synchronous.
    package var desiredStandbys: Set<String>
    /// The desired number of standbys that must confirm each commit.
    package var desiredConfirmations: Int

    package init(
        voters: Set<String>, quorum: Int, requiredConfirmations: Int, synchronousStandbyNames: Set<String>,
        caughtUpStandbys: Set<String>,
        desiredStandbys: Set<String>, desiredConfirmations: Int
    ) {
        self.voters = voters
        self.quorum = quorum
        self.requiredConfirmations = min(requiredConfirmations, synchronousStandbyNames.count)
        self.synchronousStandbyNames = synchronousStandbyNames
        self.caughtUpStandbys = caughtUpStandbys
        self.desiredStandbys = desiredConfirmations > 0 ? desiredStandbys : []
        self.desiredConfirmations = desiredConfirmations
    }

    package enum Transition: Sendable, Hashable {
        /// Write `/sync`.
        case writeSyncKey(voters: Set<String>, quorum: Int)
        /// Rewrite `/sync` to match what PostgreSQL actually guarantees. The current value could let a standby that
        /// lacks commits win an election (HA-200).
        case resetUnsafeSyncKey(voters: Set<String>, quorum: Int)
        /// Make commits wait for `count` of these standbys.
        case setSynchronousStandbyNames(count: Int, of: Set<String>)
        /// Standbys still have to catch up, so the state must be checked again (HA-209).
        case waitForStandbysToCatchUp
        case done
    }

    /// Whether every possible winner of a leader race has all acknowledged commits. This is trivially true if the
    /// quorum needs more votes than there are voters. In that case only the current leader, which needs no votes, can
    /// win.
    package static func isSafe(voters: Set<String>, quorum: Int, count: Int, names: Set<String>) -> Bool {
        quorum >= voters.count || voters.union(names).count <= quorum + count
    }

    package var isSafe: Bool {
        Self.isSafe(voters: voters, quorum: quorum, count: requiredConfirmations, names: synchronousStandbyNames)
    }

    /// The number of standbys that commits should eventually wait for.
    package var achievableConfirmations: Int { min(desiredConfirmations, desiredStandbys.count) }
    /// Whether PostgreSQL waits for the desired standbys and the desired number of them.
    package var hasDesiredStandbyNames: Bool {
        synchronousStandbyNames == desiredStandbys && requiredConfirmations == achievableConfirmations
    }
    /// The minimum number of standbys in `synchronous_standby_names` that have each acknowledged commit, including
    /// commits from before the setting last changed.
    private var guaranteedCopiesOfEachCommit: Int {
        min(requiredConfirmations, caughtUpStandbys.intersection(synchronousStandbyNames).count)
    }

    /// Returns the next change to make. No commit can be lost, whether that change succeeds or fails (HA-202 to
    /// HA-208).
    package func nextTransition() -> Transition {
        guard isSafe else {
            return .resetUnsafeSyncKey(
                normalizedSyncValue(
                    voters: synchronousStandbyNames,
                    quorum: synchronousStandbyNames.count - guaranteedCopiesOfEachCommit))
        }
        guard hasDesiredStandbyNames else { return transitionTowardsDesiredNames() }
        if voters == desiredStandbys, quorum == desiredStandbys.count - achievableConfirmations { return .done }
        let least = desiredStandbys.count - guaranteedCopiesOfEachCommit
        // If only some standbys have caught up, publish an intermediate `/sync` with a higher quorum. An election then
        // needs more votes, but a failover is at least possible.
        let helps = guaranteedCopiesOfEachCommit > 0 && (voters.isEmpty || voters == desiredStandbys && least < quorum)
        return guaranteedCopiesOfEachCommit == achievableConfirmations || helps
            ? .writeSyncKey(normalizedSyncValue(voters: desiredStandbys, quorum: least)) : .waitForStandbysToCatchUp
    }

    /// Returns the next step in changing `synchronous_standby_names`. If the change is safe with the current `/sync`,
    /// it is made immediately. Otherwise `/sync` is first updated to list all old and new standbys as voters. Its
    /// quorum must be safe for the old setting, the new setting and all earlier commits.
    private func transitionTowardsDesiredNames() -> Transition {
        if Self.isSafe(voters: voters, quorum: quorum, count: achievableConfirmations, names: desiredStandbys) {
            return .setSynchronousStandbyNames(count: achievableConfirmations, of: desiredStandbys)
        }
        let everybody = voters.union(desiredStandbys)
        let holders = voters.count - quorum
        let needed = max(
            everybody.count - achievableConfirmations,
            everybody.union(synchronousStandbyNames).count - requiredConfirmations, everybody.count - holders)
        return .writeSyncKey(normalizedSyncValue(voters: everybody, quorum: needed))
    }

    /// Returns the voters and quorum to write to `/sync`. If the quorum needs more votes than there are voters, the
    /// result is an empty voter set, which means that only the current leader is eligible.
    private func normalizedSyncValue(voters: Set<String>, quorum: Int) -> (voters: Set<String>, quorum: Int) {
        quorum >= voters.count ? ([], 0) : (voters, quorum)
    }
}

extension QuorumState.Transition {
    fileprivate static func writeSyncKey(_ pair: (voters: Set<String>, quorum: Int)) -> Self {
        .writeSyncKey(voters: pair.voters, quorum: pair.quorum)
    }
    fileprivate static func resetUnsafeSyncKey(_ pair: (voters: Set<String>, quorum: Int)) -> Self {
        .resetUnsafeSyncKey(voters: pair.voters, quorum: pair.quorum)
    }
}
