// Detects another running agent with this member's name, and decides which of the two keeps the name.

import PatroniClusterModel
import PatroniSupport

/// Why this agent must not act under its member's name.
package enum NameConflict: String, Sendable, Hashable, Codable {
    /// The leader lock has this member's name, but was acquired by an agent on another host or before a reboot. That
    /// agent might still be running.
    case lockHeldByOtherAgent
    /// Another agent with this member's name is running, and that agent keeps the name because it is the original.
    case originalAgentIsRunning = "duplicate"
}

/// Detects another agent with the same member name. The detection uses the member key in the DCS, because two agents
/// that share a DCS cannot always reach each other.
///
/// A running agent rewrites its member key whenever the key differs from its own state. So if another agent repeatedly
/// overwrites this agent's write, that agent is running. A single overwrite proves nothing, because it can be a delayed
/// write from a dead agent or the result of a DCS restore.
package struct DuplicateAgentDetector: Sendable, Hashable {
    /// Another agent that uses this member's name.
    package struct OtherAgent: Sendable, Hashable {
        /// The other agent's identity, or nil for Patroni and older builds.
        package var instance: AgentInstance?
        package var seenAt: Moment
    }

    /// The agent whose leader lock this agent found at its start, for as long as nothing shows that it is running.
    private enum PreviousAgent: Sendable, Hashable {
        /// `leaseEnd` is set once this agent has renewed the lock. A running agent would overwrite the member key before then.
        case unverified(leaseEnd: Moment?)
        /// There is evidence, but the DCS has not been read since.
        case reportedGone
        case gone
    }

    package private(set) var ownInstance: AgentInstance
    package private(set) var conflict: NameConflict?
    /// The last agent that was confirmed to be running under the same member name as this agent.
    package private(set) var otherAgent: OtherAgent?
    /// Whether a postmaster was already running when this agent started, which shows that the previous agent process
    /// ran on this host. The value is nil until the first HA cycle.
    private var wasPostmasterRunningAtStart: Bool?
    private var hasSeenDCS = false
    private var hasEverWrittenMemberKey = false
    /// Whether this agent has written the member key since it last detected an overwrite by another agent.
    private var hasWrittenSinceOverwrite = false
    /// Whether the leader lock was free or held by another member at the previous DCS read.
    private var wasLockFreeOrHeldByOtherMember = false
    private var isLockHeldFromOtherHostOrBoot = false
    /// How long to wait for a same-named agent to publish its member key. The deadline is set when that agent appears
    /// to have acquired the leader lock.
    private var otherAgentMemberKeyDeadline: Moment?
    private var previousAgent: PreviousAgent? = .unverified(leaseEnd: nil)
    /// Since when the member key has had this agent's mark. A running agent would remove it.
    private var markedSince: Moment?
    /// Whether the lock would have expired by now if this agent had never renewed it, and this agent cannot use it.
    package private(set) var isForeignLockAbandoned = false
    private var memberKeyOverwriteCount = 0
    private var lastOverwritingAgent: OtherAgent?

    package init(_ ownInstance: AgentInstance) { self.ownInstance = ownInstance }

    /// Records whether a postmaster is running. Only the first call has an effect, and it must happen before this agent
    /// starts PostgreSQL.
    package mutating func recordServerStatusAtAgentStart(_ status: ServerStatus) {
        wasPostmasterRunningAtStart = wasPostmasterRunningAtStart ?? status.hasPostmaster
    }

    /// Checks a DCS read for signs of another agent with this member's name. `cluster` must include this agent's last
    /// write of the member key. `claimsLock` is true if this process has a valid lease or has requested the leader
    /// lock.
    package mutating func observe(_ cluster: Cluster, me: MemberName, claimsLock: Bool, at now: Moment, ttl: Duration) {
        guard conflict != .originalAgentIsRunning else { return }
        let key = cluster.member(me)
        if !hasSeenDCS, let earlier = key?.instance, earlier.id != ownInstance.id {
            ownInstance.adjustTimestamp(toSortAfter: earlier)
        }
        hasSeenDCS = true
        let isUnclaimed = cluster.leaderName == me && !claimsLock
        if isUnclaimed, wasLockFreeOrHeldByOtherMember { otherAgentMemberKeyDeadline = now + .seconds(3) }
        wasLockFreeOrHeldByOtherMember = cluster.leaderName != me
        updatePreviousAgent(isLockUnclaimed: isUnclaimed, memberKey: key, at: now)
        isLockHeldFromOtherHostOrBoot =
            isUnclaimed && previousAgent != .gone
            && (isLockHeldFromOtherHostOrBoot || isFromOtherHostOrBoot(memberKey: key, in: cluster))
        let isWaiting = isLockHeldFromOtherHostOrBoot || isUnclaimed && now < otherAgentMemberKeyDeadline ?? now
        conflict = isWaiting ? .lockHeldByOtherAgent : nil
        isForeignLockAbandoned =
            isLockHeldFromOtherHostOrBoot && previousAgent == nil && markedSince.map { now - $0 >= ttl } == true
        guard let key else { return }
        if key.instance?.id == ownInstance.id {
            if let contender = key.conflictingInstance { otherAgent = OtherAgent(instance: contender, seenAt: now) }
            return
        }
        // Every agent publishes an address or its identity, so any other value is invalid data and not an agent's write.
        guard key.instance != nil || key.connectionURL != nil || key.apiURL != nil else { return }
        guard hasWrittenSinceOverwrite, key.conflictingInstance == nil else { return }
        (hasWrittenSinceOverwrite, previousAgent) = (false, nil)
        guard recordOverwriteAndCheckIfRunning(by: key.instance, at: now, ttl: ttl) else { return }
        otherAgent = lastOverwritingAgent
        let isOnlyLeader = claimsLock && key.role != .primary
        if isLockHeldFromOtherHostOrBoot || !isOnlyLeader && key.instance?.precedes(ownInstance) != false {
            conflict = .originalAgentIsRunning
        }
    }

    /// A running agent removes this agent's mark from the member key, so the mark must be intact.
    private mutating func updatePreviousAgent(isLockUnclaimed: Bool, memberKey key: Member?, at now: Moment) {
        guard isLockUnclaimed else { return (previousAgent, markedSince) = (nil, nil) }
        guard key == nil || key?.conflictingInstance?.id == ownInstance.id else { return markedSince = nil }
        markedSince = markedSince ?? now
        if previousAgent == .reportedGone { previousAgent = .gone }
        if case .unverified(let leaseEnd?) = previousAgent, now >= leaseEnd { previousAgent = .gone }
    }

    /// Returns whether this agent might be the rebooted leader, and lacks the evidence for it.
    package func needsEvidenceOfReboot(at now: Moment) -> Bool {
        guard isLockHeldFromOtherHostOrBoot, case .unverified(let leaseEnd) = previousAgent else { return false }
        return leaseEnd.map { now < $0 } ?? true
    }

    /// Records that this agent has renewed the lock without taking a lease. The previous lease ends within `ttl` of that.
    package mutating func recordLockRetained(at now: Moment, ttl: Duration) {
        if previousAgent == .unverified(leaseEnd: nil) { previousAgent = .unverified(leaseEnd: now + ttl) }
    }

    package mutating func record(_ evidence: PreviousAgentEvidence) {
        guard case .unverified = previousAgent, evidence != .inconclusive else { return }
        previousAgent = evidence == .gone ? .reportedGone : nil
    }

    private func isFromOtherHostOrBoot(memberKey key: Member?, in cluster: Cluster) -> Bool {
        if let instance = key?.instance { return !instance.sharesDataDirectory(with: ownInstance) }
        if wasPostmasterRunningAtStart == true { return false }
        // On Kubernetes, a missing member key does not indicate another agent. Locks there have no session, a
        // re-created pod starts without a member key, and the previous pod is gone.
        return key != nil || cluster.leader?.session != nil && !hasEverWrittenMemberKey
    }

    /// Records that another agent overwrote the member key. Returns true if the same agent has done so often enough to
    /// prove that it is running.
    private mutating func recordOverwriteAndCheckIfRunning(by instance: AgentInstance?, at now: Moment, ttl: Duration)
        -> Bool
    {
        let isRepeated =
            lastOverwritingAgent.map { $0.instance?.id == instance?.id && now - $0.seenAt < ttl * 2 } ?? false
        memberKeyOverwriteCount = isRepeated ? memberKeyOverwriteCount + 1 : 1
        lastOverwritingAgent = OtherAgent(instance: instance, seenAt: now)
        // Require four overwrites instead of two if the other agent is on this host. On a slow network, several delayed
        // writes from the previous agent process can still arrive.
        return memberKeyOverwriteCount >= (instance?.sharesDataDirectory(with: ownInstance) == true ? 4 : 2)
    }

    /// Returns the value to write to the member key, or nil to leave the key unchanged. If a same-named agent might
    /// hold the leader lock, the value keeps that agent's addresses and only adds this agent in the JSON field
    /// `contender`. The other agent then reports the conflict and removes the field.
    package func memberToPublish(_ member: Member, replacing stored: Member?) -> Member? {
        if conflict == .originalAgentIsRunning { return nil }
        if isLockHeldFromOtherHostOrBoot { return stored?.withConflictingInstance(ownInstance) }
        // During a name conflict, leave the member key unchanged, so that the next DCS read still shows the other
        // agent's value.
        if conflict != nil { return nil }
        var member = member
        member.instance = ownInstance
        return member
    }

    package mutating func recordMemberKeyWrite() { (hasWrittenSinceOverwrite, hasEverWrittenMemberKey) = (true, true) }

    /// Resets the detection after a DCS rollback, because a restored member key or leader lock is not a write by
    /// another agent.
    package mutating func resetAfterDCSRollback() {
        (hasWrittenSinceOverwrite, lastOverwritingAgent, wasLockFreeOrHeldByOtherMember) = (false, nil, false)
        previousAgent = nil
    }
}

extension Member {
    package func withConflictingInstance(_ instance: AgentInstance) -> Member {
        var member = self
        member.conflictingInstance = instance
        return member
    }
}

extension DuplicateAgentDetector.OtherAgent {
    package func conflictMessage(for me: MemberName) -> String {
        let other = instance.map { "instance \($0.id)" } ?? "Patroni or an older patroni-swift release"
        return "another agent (\(other)) is using the member name \"\(me)\". "
            + "HINT: If a node was cloned, stop patroni on the clone or give it a different member name."
    }
}
