// The kinds of request for the leader lock. Each DCS backend handles all of them with the same code.

/// The purpose of a request for the leader lock.
package enum LeaderLockRequestKind: Sendable, Hashable {
    /// Acquire the leader lock if it is free. This member has already compared itself with the other members in the
    /// leader race.
    case acquisitionIfFree
    /// Renew the lock. A free lock is not acquired, because another member might have been the leader since.
    case renewal
    /// Take the lock from any holder, because `/sync` names this member as the leader.
    case takeoverFromAnyHolder
    /// Take the lock if it is free or held by the given former leader. The `successors` key already names this member
    /// as the leader.
    case takeoverAsSuccessor(of: String)

    package func canTakeLock(from holder: String?) -> Bool {
        self == .takeoverFromAnyHolder || holder.map { self == .takeoverAsSuccessor(of: $0) } == true
    }
}
