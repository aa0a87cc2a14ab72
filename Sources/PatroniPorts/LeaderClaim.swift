// Why a store is asked for the leader key: every store serves all three cases with one piece of code.

/// Why the leader key is asked for.
package enum LeaderClaim: Sendable, Hashable {
    /// After a look at the other members: a free key is taken.
    case race
    /// A free key is not taken, as another member may have led since.
    case renewal
    /// `/sync` names this member: the key is taken from any holder.
    case takeover
    /// `successors` names this member: the key is taken from this holder, or when it is free.
    case succession(of: String)

    package func replaces(_ holder: String?) -> Bool {
        self == .takeover || holder.map { self == .succession(of: $0) } == true
    }
}
