// Selects the synchronous standbys from the streaming replicas.

import PatroniClusterModel
import PatroniSupport

/// One replica's replication connection, as seen by the primary.
package struct StandbyStream: Sendable, Hashable {
    /// The member's name, as `application_name`.
    package var name: MemberName
    package var isStreaming: Bool
    /// `sync`, `quorum`, `potential` or `async`.
    package var syncState: String
    package var written: LSN?
    package var flushed: LSN?
    package var replayed: LSN?
    /// Whether the connection belongs to a non-member client that uses a member's name. Such a client is recognized by
    /// not using that member's existing replication slot.
    package var isOtherClientUsingMemberName: Bool

    package init(
        name: MemberName, isStreaming: Bool, syncState: String, written: LSN?, flushed: LSN?, replayed: LSN?,
        isOtherClientUsingMemberName: Bool = false
    ) {
        self.name = name
        self.isStreaming = isStreaming
        self.syncState = syncState
        self.written = written
        self.flushed = flushed
        self.replayed = replayed
        self.isOtherClientUsingMemberName = isOtherClientUsingMemberName
    }

    /// The position that `synchronous_commit` waits for (HA-178).
    func confirmedLSN(forSynchronousCommit commitLevel: String) -> LSN? {
        guard isStreaming else { return nil }
        switch commitLevel {
        case "remote_apply": return replayed
        case "remote_write": return written
        default: return flushed
        }
    }
}

/// The synchronous replication status of the primary.
package struct SynchronousStatus: Sendable, Hashable {
    /// The effective value of `synchronous_standby_names`.
    package var standbyNames: String
    /// The value of `synchronous_commit`.
    package var synchronousCommitLevel: String
    /// The end of the primary's WAL.
    package var endOfWAL: LSN
    package var streams: [StandbyStream]

    package init(
        standbyNames: String, synchronousCommitLevel: String, endOfWAL: LSN, streams: [StandbyStream]
    ) {
        self.standbyNames = standbyNames
        self.synchronousCommitLevel = synchronousCommitLevel
        self.endOfWAL = endOfWAL
        self.streams = streams
    }
}

extension SynchronousReplication {
    struct Candidate {
        var member: Member
        var syncState: String
        var position: LSN
        var isOnPrimaryNode: Bool
    }

    /// Selects up to `synchronous_node_count` standbys, best first (HA-178 to HA-181). With quorum commit, all
    /// eligible standbys are returned, because any of them can confirm a commit.
    package static func selectStandbys(_ input: StepInput, stalled: Set<String> = []) -> [MemberName] {
        let candidates = candidates(input, stalled: stalled)
        // Measure the lag against the most advanced candidate or, if there is only one candidate, against the primary
        // (HA-180).
        let most = candidates.count > 1 ? candidates.map(\.position).max() : nil
        let front = most ?? input.status.endOfWAL
        let able = candidates.filter { candidate in
            guard let most = input.settings.maximumLagOnSyncNode else { return true }
            return candidate.position.lag(behind: front) <= most
        }
        let confirming = able.filter { !stalled.contains($0.member.name.lowercasedApplicationName) }
        // If there are no others, stalled standbys stay in strict mode, because commits would block without a standby anyway.
        // Otherwise only those stay that are merely slow, because the cluster could not fail over without them.
        let lastResort = able.filter { input.settings.isSynchronousModeStrict || input.isFlushingSlowly($0.member) }
        let chosen = (confirming.isEmpty ? lastResort : confirming).map(\.member)
        let (promotable, others) = (
            chosen.filter(\.isEligibleForPromotion), chosen.filter { !$0.isEligibleForPromotion }
        )
        let (desired, policy) = (input.settings.synchronousNodeCount, input.sitePolicy)
        func ordered(_ members: [Member]) -> [Member] {
            // Whatever its site, a standby that cannot be promoted comes last, or nobody could take over (V5-023, V5-024).
            let staying = policy.ordered(members.filter { !input.members.isLeaving($0) })
            return staying.filter(\.isEligibleForPromotion) + staying.filter { !$0.isEligibleForPromotion }
                + members.filter(input.members.isLeaving)
        }
        guard input.settings.synchronousMode == .quorum else {
            return ordered(promotable + others).prefix(desired).map(\.name)
        }
        // Add standbys that are ineligible for promotion, accept no connections, are terminating, or are not in a preferred
        // site, only if they are needed to reach the required count. Such a standby could be the only one that has an
        // acknowledged commit (HA-211).
        let all = ordered(promotable + reconnectingStandbys(input, except: chosen.map(\.name)) + others)
        func isAlwaysVoter(_ member: Member) -> Bool {
            member.isRunning && member.isEligibleForPromotion && !input.members.isLeaving(member)
                && policy.prefers(member.site)
        }
        let voters = all.filter(isAlwaysVoter)
        return (voters + all.filter { !isAlwaysVoter($0) }.prefix(max(0, desired - voters.count))).map(\.name)
    }

    /// Returns the working standbys that are no longer selected, but stay in `/sync` until one of `replacements` is
    /// listed. Without them, no member could be promoted while the replacement catches up.
    static func departingStandbys(_ input: StepInput, replacedBy replacements: [MemberName], stalled: Set<String>)
        -> [MemberName]
    {
        guard !replacements.isEmpty, !replacements.contains(where: input.sync.hasStandby) else { return [] }
        return input.members.map(\.name).filter { name in
            input.sync.commitsWait(for: name, onLeader: input.me) && !stalled.contains(name.lowercasedApplicationName)
                && input.status.streams.contains { $0.name.matches(name) && $0.isStreaming && $0.syncState == "sync" }
        }
    }

    /// Returns the running, previously synchronous members that are expected to reconnect to a newly started primary
    /// (HA-191).
    private static func reconnectingStandbys(_ input: StepInput, except present: [MemberName]) -> [Member] {
        guard let end = input.reconnectDeadline, input.now < end else { return [] }
        let names = SynchronousNames(parsing: input.status.standbyNames)?.names ?? []
        return input.members.filter { member in
            (input.sync.standbys + names).contains { $0.matches(member.name) } && member.isRunning
                && member.tags.canBeSynchronous
                && member.isEligibleForPromotion && !present.contains(member.name)
                && input.sitePolicy.allows(member.site)
        }
    }

    /// Returns the members that stream from this server and can be synchronous, best first.
    private static func candidates(_ input: StepInput, stalled: Set<String>) -> [Candidate] {
        let members = input.members.filter {
            ($0.isRunning || $0.isAwaitingSnapshot) && $0.tags.canBeSynchronous && !$0.name.matches(input.me)
        }
        let streams = input.status.streams.filter {
            $0.confirmedLSN(forSynchronousCommit: input.status.synchronousCommitLevel) != nil
        }
        let upstreams = streams.filter { !stalled.contains($0.name.lowercasedApplicationName) }
        var candidates: [Candidate] = []
        for member in members where input.sitePolicy.allows(member.site) && !isCascading(member, members, upstreams) {
            let own = streams.filter { $0.name.matches(member.name) }.map {
                Candidate(
                    member: member, syncState: $0.syncState,
                    position: $0.confirmedLSN(forSynchronousCommit: input.status.synchronousCommitLevel) ?? .zero,
                    isOnPrimaryNode: input.isOnPrimaryNode(member))
            }
            // Use only the member's best replication connection, because a dead connection can remain listed for a
            // while together with the new connection.
            if let best = own.min(by: isBetter) { candidates.append(best) }
        }
        return candidates.sorted(by: isBetter)
    }

    private static func isBetter(_ left: Candidate, _ right: Candidate) -> Bool {
        if left.member.isRunning != right.member.isRunning { return left.member.isRunning }
        let (leftPriority, rightPriority) = (left.member.tags.syncPriority, right.member.tags.syncPriority)
        if leftPriority != rightPriority { return leftPriority > rightPriority }
        if left.isOnPrimaryNode != right.isOnPrimaryNode { return right.isOnPrimaryNode }
        if left.syncState != right.syncState { return left.syncState > right.syncState }
        if left.position != right.position { return left.position > right.position }
        return left.member.name < right.member.name
    }

    /// Whether the member is configured to cascade from a replica that is already streaming. Such a member is about to
    /// leave the primary, so commits should not wait for it.
    private static func isCascading(_ member: Member, _ members: [Member], _ streams: [StandbyStream]) -> Bool {
        if member.tags.replicateFrom == nil { return false }
        var current = member
        for _ in members {
            guard let desired = current.tags.replicateFrom,
                let upstream = members.first(where: { $0.name.matches(desired) })
            else { return current.name != member.name && streams.contains { $0.name.matches(current.name) } }
            current = upstream
        }
        return false
    }
}

extension Member {
    /// Whether the member is a replica that has consistent data and can be promoted, but accepts no connections yet. No
    /// other starting server reports a replication state.
    fileprivate var isAwaitingSnapshot: Bool { state == .starting && replicationState == "streaming" }
}
