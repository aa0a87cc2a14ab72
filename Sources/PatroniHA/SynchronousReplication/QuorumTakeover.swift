// What a new primary takes over of quorum commit, before it accepts a single write.

import PatroniClusterModel

/// The winner of a race has every acknowledged commit. The same must hold for the winner of the next race, from this one's
/// first commit on, and also if this one dies before (HA-190, HA-201).
package struct QuorumTakeover: Sendable, Hashable {
    /// To be written before the promotion, on condition that it is still the `old` one: the old leader may have changed
    /// it since the votes were counted.
    package var sync: SyncState
    /// Commits wait for this many of ``names``.
    package var count: Int
    package var names: [MemberName]

    /// The remaining voters lose one holder at most, the winner itself, so as many votes as before are enough. The old leader
    /// neither votes nor is waited for: it may be gone for good, and its last WAL, which was never acknowledged, may be on a
    /// timeline of the same number, so that the old leader would look further ahead than it is. It becomes a voter again once it
    /// streams from the new primary.
    package init(_ old: SyncState, me: MemberName) {
        let voters = old.standbys.filter { !$0.matches(me) }
        let isElectable = old.quorum < voters.count
        sync = SyncState(
            leader: me, quorum: isElectable ? old.quorum : 0, standbys: isElectable ? voters.sorted() : [])
        names = voters.sorted()
        // As many as had every commit besides the old leader, as far as there are so many left.
        count = min(voters.count, max(1, old.standbys.count - old.quorum))
    }
}

extension SyncState {
    /// What a new primary may take over. `isReady`: its commits wait from the first one on. Otherwise no other member can be
    /// elected until they do: that would need all votes and one more.
    package func promised(_ isReady: Bool) -> SyncState {
        var state = self
        if !isReady { state.quorum = max(quorum, standbys.count) }
        return state
    }
}

extension Promotion.Terms {
    /// The standbys that a new primary's first commits wait for.
    package var firstNames: SynchronousNames { names }
}
