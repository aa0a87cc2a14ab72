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
    /// The standbys in `synchronous_standby_names` that have all WAL from before the current value of that setting took
    /// effect.
    package var caughtUpStandbys: Set<String>
    /// The standbys that should be synchronous.
    package var desiredStandbys: Set<String>
    /// The desired number of standbys that have each commit.
    package var desiredCount: Int

    package init(
        voters: Set<String>, quorum: Int, requiredConfirmations: Int, synchronousStandbyNames: Set<String>,
        caughtUpStandbys: Set<String>,
        desiredStandbys: Set<String>, desiredCount: Int
    ) {
        self.voters = voters
        self.quorum = quorum
        self.requiredConfirmations = min(requiredConfirmations, synchronousStandbyNames.count)
        self.synchronousStandbyNames = synchronousStandbyNames
        self.caughtUpStandbys = caughtUpStandbys
        self.desiredStandbys = desiredCount > 0 ? desiredStandbys : []
        self.desiredCount = desiredCount
    }

    package enum Transition: Sendable, Hashable {
        /// Write `/sync`.
        case writeSyncKey(voters: Set<String>, quorum: Int)
        /// Reduce `/sync` to what is certain, because it currently claims more than PostgreSQL guarantees (HA-200).
        case resetUnsafeSyncKey(voters: Set<String>, quorum: Int)
        /// Make commits wait for `count` of these standbys.
        case setSynchronousStandbyNames(count: Int, of: Set<String>)
        /// Standbys still have to catch up, so the state must be checked again (HA-209).
        case waitForStandbysToCatchUp
        case done
    }

    /// Whether the winner of any leader race has every acknowledged commit. If more votes are needed than there are
    /// voters, no standby can win. The leader itself needs no votes.
    package static func isSafe(voters: Set<String>, quorum: Int, count: Int, names: Set<String>) -> Bool {
        quorum >= voters.count || voters.union(names).count <= quorum + count
    }

    package var isSafe: Bool {
        Self.isSafe(voters: voters, quorum: quorum, count: requiredConfirmations, names: synchronousStandbyNames)
    }

    /// The number of standbys that commits should eventually wait for.
    package var achievableConfirmations: Int { min(desiredCount, desiredStandbys.count) }
    /// Whether PostgreSQL waits for the desired standbys and the desired number of them.
    package var hasDesiredNames: Bool {
        synchronousStandbyNames == desiredStandbys && requiredConfirmations == achievableConfirmations
    }
    /// How many of the standbys in `synchronous_standby_names` are certain to have any given acknowledged commit, old
    /// or new.
    private var guaranteedCopiesOfEachCommit: Int {
        min(requiredConfirmations, caughtUpStandbys.intersection(synchronousStandbyNames).count)
    }

    /// Returns the next step. The state remains safe whether or not the step is carried out (HA-202 to HA-208).
    package func nextTransition() -> Transition {
        guard isSafe else {
            return .resetUnsafeSyncKey(
                normalizedSyncValue(
                    voters: synchronousStandbyNames,
                    quorum: synchronousStandbyNames.count - guaranteedCopiesOfEachCommit))
        }
        guard hasDesiredNames else { return transitionTowardsDesiredNames() }
        if voters == desiredStandbys, quorum == desiredStandbys.count - achievableConfirmations { return .done }
        let least = desiredStandbys.count - guaranteedCopiesOfEachCommit
        // Publish an intermediate state if only some standbys have caught up. It requires more votes in an election,
        // but that is better than a state in which no member can be promoted.
        let helps = guaranteedCopiesOfEachCommit > 0 && (voters.isEmpty || voters == desiredStandbys && least < quorum)
        return guaranteedCopiesOfEachCommit == achievableConfirmations || helps
            ? .writeSyncKey(normalizedSyncValue(voters: desiredStandbys, quorum: least)) : .waitForStandbysToCatchUp
    }

    /// Returns the next step towards a different `synchronous_standby_names`. The setting is changed right away if that
    /// is safe with the current `/sync`. Otherwise all old and new standbys first become voters in `/sync`, with a
    /// quorum that covers the current setting, the new setting and the commits acknowledged earlier.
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
