// The quorum commit state that a new primary establishes before it accepts any write.

import PatroniClusterModel

/// The winner of a leader race has every acknowledged commit. The same must hold for the winner of the next race,
/// starting with this primary's first commit, and also if this primary fails earlier (HA-190, HA-201).
package struct QuorumTakeover: Sendable, Hashable {
    /// The value to write to `/sync` before the promotion. The write must be conditional on the old version, because
    /// the old leader might have changed it since the election.
    package var sync: SyncState
    /// Commits wait for this many of ``names``.
    package var count: Int
    package var names: [MemberName]

    /// Keeps the old quorum, which is enough because the voters lose at most one copy of each commit, the winner's. The
    /// old leader is neither a voter nor waited for. It might never return, and its unacknowledged WAL might be on a
    /// timeline with the same ID, which would make it look further ahead than it is. It becomes a voter again once it
    /// streams from the new primary.
    package init(_ old: SyncState, me: MemberName) {
        let voters = old.standbys.filter { !$0.matches(me) }
        let isElectable = old.quorum < voters.count
        sync = SyncState(
            leader: me, quorum: isElectable ? old.quorum : 0, standbys: isElectable ? voters.sorted() : [])
        names = voters.sorted()
        // Require as many acknowledgements as the old leader did, capped at the remaining voters.
        count = min(voters.count, max(1, old.standbys.count - old.quorum))
    }
}

extension SyncState {
    /// Returns the state that a new primary can safely publish. `isReady` means that its very first commit is
    /// synchronous. Otherwise the quorum is raised above the available votes, so that no other member can be elected
    /// yet.
    package func publishable(isReady: Bool) -> SyncState {
        var state = self
        if !isReady { state.quorum = max(quorum, standbys.count) }
        return state
    }
}

extension Promotion.SynchronousInputs {
    /// The standbys that a new primary's first commits wait for.
    package var initialStandbyNames: SynchronousNames { standbyNames }
}
