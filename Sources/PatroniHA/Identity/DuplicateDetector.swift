// Detects another running agent with this member's name, and decides which of the two keeps the name.

import PatroniClusterModel
import PatroniSupport

/// Why this agent must not act under its member's name.
package enum NameConflict: String, Sendable, Hashable, Codable {
    /// The leader lock has this name, but was acquired by an agent of another origin, which might still be running.
    case lockHeldByOtherAgent
    /// Another agent with this name is running, and it is the original.
    case duplicate
}

/// Detects a duplicate through the member key, because two agents that share a DCS cannot always reach each other. A
/// running agent rewrites its key whenever the key differs from its own state. So if another agent repeatedly
/// overwrites this agent's write, that agent is running. A single overwrite proves nothing, because it can be a delayed
/// write from a dead agent or a restored DCS.
package struct DuplicateDetector: Sendable, Hashable {
    /// Another agent that uses this member's name.
    package struct OtherAgent: Sendable, Hashable {
        /// The other agent's identity, or nil for Patroni and older builds.
        package var instance: AgentInstance?
        package var at: Moment
    }

    package private(set) var ownInstance: AgentInstance
    package private(set) var conflict: NameConflict?
    /// The other agent that was last proven to run.
    package private(set) var otherAgent: OtherAgent?
    /// Whether a postmaster was already running when this agent started, which shows that its predecessor ran on this
    /// host. It is nil until the first HA cycle.
    private var wasPostmasterRunningAtStart: Bool?
    private var hasSeenDCS = false
    private var hasEverWritten = false
    /// Whether this agent has written the member key since it last counted an overwrite.
    private var hasWrittenSinceOverwrite = false
    /// The leader lock was free, or another member's, in the last view.
    private var wasLockElsewhere = false
    private var isLockHeldFromOtherOrigin = false
    /// The deadline for an agent that has just acquired the lock under this name to publish its member key.
    private var publicationDeadline: Moment?
    private var overwriteCount = 0
    private var lastOverwrite: OtherAgent?

    package init(_ ownInstance: AgentInstance) { self.ownInstance = ownInstance }

    /// Records whether a postmaster is running. Only the first call has an effect, and it must happen before this agent
    /// starts PostgreSQL.
    package mutating func recordFirstStatus(_ status: ServerStatus) {
        wasPostmasterRunningAtStart = wasPostmasterRunningAtStart ?? status.hasPostmaster
    }

    /// - Parameters:
    ///   - cluster: A view that includes this agent's last write of the member key.
    ///   - claimsLock: This process has a valid lease, or has requested the leader lock.
    package mutating func observe(_ cluster: Cluster, me: MemberName, claimsLock: Bool, at now: Moment, ttl: Duration) {
        guard conflict != .duplicate else { return }
        let key = cluster.member(me)
        if !hasSeenDCS, let earlier = key?.instance, earlier.id != ownInstance.id { ownInstance.order(after: earlier) }
        hasSeenDCS = true
        let isUnclaimed = cluster.leaderName == me && !claimsLock
        if isUnclaimed, wasLockElsewhere { publicationDeadline = now + .seconds(3) }
        wasLockElsewhere = cluster.leaderName != me
        isLockHeldFromOtherOrigin = isUnclaimed && (isLockHeldFromOtherOrigin || isOfOtherOrigin(key, cluster))
        let isWaiting = isLockHeldFromOtherOrigin || isUnclaimed && now < publicationDeadline ?? now
        conflict = isWaiting ? .lockHeldByOtherAgent : nil
        guard let key else { return }
        if key.instance?.id == ownInstance.id {
            if let contender = key.conflictingInstance { otherAgent = OtherAgent(instance: contender, at: now) }
            return
        }
        guard hasWrittenSinceOverwrite, key.conflictingInstance == nil else { return }
        hasWrittenSinceOverwrite = false
        guard countOverwrite(by: key.instance, at: now, ttl: ttl) else { return }
        otherAgent = lastOverwrite
        let isOnlyLeader = claimsLock && key.role != .primary
        if isLockHeldFromOtherOrigin || !isOnlyLeader && key.instance?.precedes(ownInstance) != false { conflict = .duplicate }
    }

    private func isOfOtherOrigin(_ key: Member?, _ cluster: Cluster) -> Bool {
        if let instance = key?.instance { return instance.origin != ownInstance.origin }
        if wasPostmasterRunningAtStart == true { return false }
        // On Kubernetes, where locks have no session, a re-created pod has no member key and its predecessor is gone.
        return key != nil || cluster.leader?.session != nil && !hasEverWritten
    }

    /// Counts an overwrite, and returns true if the same agent has overwritten the key often enough to prove that it is
    /// running.
    private mutating func countOverwrite(by instance: AgentInstance?, at now: Moment, ttl: Duration) -> Bool {
        let isRepeated = lastOverwrite.map { $0.instance?.id == instance?.id && now - $0.at < ttl * 2 } ?? false
        overwriteCount = isRepeated ? overwriteCount + 1 : 1
        lastOverwrite = OtherAgent(instance: instance, at: now)
        // Several writes from a predecessor on this host can still be in flight on a slow network.
        return overwriteCount >= (instance?.origin == ownInstance.origin ? 4 : 2)
    }

    /// Returns the value to write to the member key, or nil to leave the key unchanged. While another agent might hold
    /// the leader lock, its key keeps its addresses and only gains a `contender`, which the other agent reports and
    /// removes.
    package func memberToPublish(_ member: Member, replacing stored: Member?) -> Member? {
        if conflict == .duplicate { return nil }
        if isLockHeldFromOtherOrigin { return stored?.contended(by: ownInstance) }
        // The other agent's key must remain visible until the next view.
        if conflict != nil { return nil }
        var member = member
        member.instance = ownInstance
        return member
    }

    package mutating func recordWrite() { (hasWrittenSinceOverwrite, hasEverWritten) = (true, true) }

    /// Resets the detection after a DCS rollback, because a restored member key or leader lock is not a write by
    /// another agent.
    package mutating func recordRollback() { (hasWrittenSinceOverwrite, lastOverwrite, wasLockElsewhere) = (false, nil, false) }
}

extension Member {
    package func contended(by instance: AgentInstance) -> Member {
        var member = self
        member.conflictingInstance = instance
        return member
    }
}

extension DuplicateDetector.OtherAgent {
    package func text(_ me: MemberName) -> String {
        let other = instance.map { "instance \($0.id)" } ?? "Patroni or an older version"
        return "another agent (\(other)) is using the member name \"\(me)\". "
            + "If a host was cloned, stop patroni on the clone or give it a different name"
    }
}
