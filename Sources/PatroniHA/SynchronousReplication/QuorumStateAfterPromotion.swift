// The quorum commit state that a new primary establishes before it accepts any write.

import PatroniClusterModel

/// The `/sync` value and the synchronous standbys that a new primary sets for quorum commit. They ensure that the
/// winner of the next leader race also has every acknowledged commit. This must hold from this primary's first commit,
/// and also if this primary fails before that commit (HA-190, HA-201).
package struct QuorumStateAfterPromotion: Sendable, Hashable {
    /// The value to write to `/sync` before the promotion. The write must be conditional on the old version, because
    /// the old leader might have changed it since the election.
    package var sync: SyncState
    /// The number of standbys in ``standbyNames`` that each commit waits for.
    package var requiredConfirmations: Int
    package var standbyNames: [MemberName]

    /// Derives the state after the promotion from the old `/sync`. The old quorum is kept, which is enough because the
    /// voters lose at most one copy of each commit, the copy on the promoted member.
    ///
    /// The old leader is not a voter, and commits do not wait for it. It might never return, and its unacknowledged WAL
    /// might be on a timeline with the same ID, which would make it look further ahead than it is. It becomes a voter
    /// again once it streams from the new primary.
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
    /// Returns the `/sync` value that a new primary can safely publish. `isFirstCommitSynchronous` is true if the
    /// primary's very first commit waits for standbys. If it is false, the quorum is raised above the available votes,
    /// so that no other member can be elected yet.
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
