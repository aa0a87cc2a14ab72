// The quorum commit state that a new primary establishes before it accepts any write.

import PatroniClusterModel

/// The `/sync` value and the synchronous standbys that a new primary sets for quorum commit. These values ensure that
/// the next failover loses no acknowledged commit, even if the new primary fails before or right after its first commit
/// (HA-190, HA-201).
package struct QuorumStateAfterPromotion: Sendable, Hashable {
    /// The value to write to `/sync` before the promotion. The write must be conditional on the old version, because
    /// the old leader might have changed it since the election.
    package var sync: SyncState
    /// The number of standbys in ``standbyNames`` that each commit waits for.
    package var requiredConfirmations: Int
    package var standbyNames: [MemberName]

    /// Derives the state after the promotion from the old `/sync`. The old quorum is still sufficient, because removing
    /// the promoted member from the voters removes at most one copy of each commit.
    ///
    /// The old leader is neither a voter nor a synchronous standby until it streams from the new primary. It might
    /// never return. It might also have unacknowledged WAL on a timeline with the same ID, and so wrongly appear to be
    /// ahead.
    package init(_ old: SyncState, me: MemberName) {
        let voters = old.standbys.filter { !$0.matches(me) }
        let isElectable = old.quorum < voters.count
        sync = SyncState(
            leader: me, quorum: isElectable ? old.quorum : 0, standbys: isElectable ? voters.sorted() : [])
        standbyNames = voters.sorted()
        // Require as many acknowledgements as the old leader did, capped at the remaining voters.
        requiredConfirmations = min(voters.count, max(1, old.standbys.count - old.quorum))
    }
}

extension SyncState {
    /// Returns the `/sync` value that a new primary can safely publish. `isFirstCommitSynchronous` is true if even the
    /// primary's first commit waits for standbys. Otherwise the quorum is set too high for any other member to win an
    /// election.
    package func safeToPublish(isFirstCommitSynchronous: Bool) -> SyncState {
        var state = self
        if !isFirstCommitSynchronous { state.quorum = max(quorum, standbys.count) }
        return state
    }
}

extension Promotion.SynchronousReplicationInputs {
    /// The standbys that a new primary's first commits wait for.
    package var initialStandbyNames: SynchronousNames { standbyNames }
}
