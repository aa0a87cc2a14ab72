// Decides which member becomes the leader. Every election, handover, report and forecast uses this type.

import PatroniClusterModel
import PatroniSupport

/// The facts of one election, as one member has them. ARCHITECTURE.md has a walkthrough.
///
/// A candidate *qualifies* if it has no obstacle, has the required position and has the votes. The qualified candidate with
/// the highest rank wins, once no other server can accept writes. A qualified member yields only to another one, so
/// two members with the same facts never wait for each other.
package struct Election: Sendable {
    package enum Outcome: Sendable, Hashable {
        case winner(MemberName)
        /// A candidate qualifies, but cannot be promoted yet.
        case wait(Reason)
        /// No candidate qualifies. A member has to return, or an operator has to request a failover.
        case noQualifiedCandidate
    }

    /// The members that have been queried, including this one.
    var candidates: [Candidate]
    var required: RequiredPosition
    /// The `/sync` key, if synchronous replication is enabled and the key is not known to be outdated.
    var sync: SyncState?
    /// Whether only the members in ``sync`` can be promoted (`synchronous_mode: on`).
    var requiresListing: Bool
    /// The values of `/sync` that the DCS has lost, and that a member remembers.
    var lostSyncKeys: [SyncState] = []
    /// Whether the DCS was restored or re-created, so that its keys might be outdated.
    var hasDCSLostChanges = false
    /// The operator's request, if it is due.
    var request: FailoverRequest?
    /// The site of the last leader.
    var currentSite: Site?
    /// Whether the replicas stream from another cluster, whose primary keeps writing during the election.
    var hasRemoteUpstream: Bool
    var writeDeadline: WriteDeadline?
    /// Whether the leader lock has been free for less than `primary_start_timeout`.
    var waitsForRecovery = false
    /// Whether this member's agent has started without a leader. The former primary has then not been seen to fail, and might
    /// be starting too.
    var isColdStart = false
    /// Whether this member gives the former primary's agent time to appear, for ``ClusterSettings/preferenceTimeout`` after such a start.
    var waitsForFormerPrimary = false
    /// Whether the cluster is in strict mode, and this member's agent has started without a leader less than `ttl` ago. The
    /// leader in `/sync` has probably written more WAL, such as a shutdown checkpoint, and might be starting too.
    var waitsForLastLeader = false
    /// Whether this member still yields for preferences. See ``ClusterSettings/preferenceTimeout``.
    var waitsForPreferences = true
    /// Whether this member still yields for WAL that contains no synchronous commit. It does so for `ttl`.
    var waitsForAsynchronousWAL = true

    package var outcome: Outcome {
        guard let best = ranking.first else { return .noQualifiedCandidate }
        return (writeDeadline?.reason ?? pendingRecovery(before: best)).map(Outcome.wait) ?? .winner(best.name)
    }

    var winner: MemberName? { if case .winner(let name) = outcome { name } else { nil } }

    /// The qualified candidates, best first.
    var ranking: [Candidate] { candidates.filter { disqualification(of: $0) == nil }.sorted(by: outranks) }

    subscript(name: MemberName) -> Candidate? { candidates.first { $0.name == name } }

    /// Returns why the candidate is not allowed to request the leader lock, or nil. The winner is always allowed to. If
    /// another candidate does not wait for the winner, the DCS accepts the first request.
    func reason(against candidate: Candidate) -> Reason? {
        obstacle(of: candidate) ?? writeDeadline?.reason ?? shortfall(of: candidate)
            ?? pendingRecovery(before: candidate) ?? rivalWithMoreWAL(than: candidate) ?? missingVotes(of: candidate)
            ?? preferredRival(of: candidate)
    }

    func disqualification(of candidate: Candidate) -> Reason? {
        obstacle(of: candidate) ?? shortfall(of: candidate) ?? missingVotes(of: candidate)
    }

    // MARK: Qualification

    func obstacle(of candidate: Candidate) -> Reason? {
        if case .primary = candidate.server { return .cannotBePromoted(.primaryWithoutLock) }
        return candidate.obstacle ?? missingListing(of: candidate)
    }

    /// Returns a reason if the candidate lacks an entry in `/sync` that it needs (HA-093), or has one for other data.
    func missingListing(of candidate: Candidate) -> Reason? {
        guard let sync = validSyncKey, !isManualChoice(candidate) else { return nil }
        if candidate.isUnconfirmedClone { return .unconfirmedClone }
        return requiresListing && !hasDCSLostChanges && !sync.contains(candidate.name) ? .notSynchronous : nil
    }

    /// Returns the part of the required position that the candidate lacks. A manual failover accepts the loss of commits,
    /// but not the return of replaced data.
    func shortfall(of candidate: Candidate) -> Reason? {
        if let reason = required.replacement(of: candidate) { return reason }
        if isManualChoice(candidate) { return nil }
        return required.shortfall(of: candidate, isRequested: isRequested(candidate), among: replicas)
    }

    /// Returns a reason if the candidate is not proven to have every synchronous commit (HA-102).
    func missingVotes(of candidate: Candidate) -> Reason? {
        if isManualChoice(candidate) { return nil }
        for key in lostSyncKeys where votes(for: candidate, under: key, isLost: true) <= key.quorum {
            return .mightLackCommitsAfterDCSRestore(key.members.filter { !$0.matches(candidate.name) })
        }
        guard let sync = validSyncKey, case let votes = votes(for: candidate, under: sync, isLost: false),
            votes <= sync.quorum
        else { return nil }
        let own = sync.hasStandby(candidate.name) && !candidate.isUnconfirmedClone ? 1 : 0
        return .tooFewVotes(votes - own, quorum: sync.quorum + 1 - own)
    }

    /// Counts the standbys in `key` whose WAL the candidate contains, including the candidate. Any `quorum + 1` standbys
    /// together have every acknowledged commit, and so does the key's leader alone. A voter need not be promotable.
    private func votes(for candidate: Candidate, under key: SyncState, isLost: Bool) -> Int {
        var votes = 0
        for voter in replicas where !voter.isUnconfirmedClone {
            guard hasCommits(of: voter, candidate, isLost: isLost) else { continue }
            let isOnSameTimeline = required.receivedTimeline(of: voter) == required.receivedTimeline(of: candidate)
            if key.leader?.matches(voter.name) == true, isOnSameTimeline || isLost { return .max }
            if key.hasStandby(voter.name), voter.hasFinalLSN || voter.name == candidate.name { votes += 1 }
        }
        return votes
    }

    /// Whether the candidate has every commit that the voter has confirmed.
    private func hasCommits(of voter: Candidate, _ candidate: Candidate, isLost: Bool) -> Bool {
        let (own, theirs) = (required.receivedTimeline(of: candidate), required.receivedTimeline(of: voter))
        if !isLost, let newest = required.timelineOfFailedLeader, theirs < newest, voter.name != candidate.name {
            if voter.lastRecord == nil {
                // The WAL that the voter has yet to replay might be on that timeline.
                if own < newest { return false }
            } else if required.usesFallback, own == newest || required.isFormerLeaderInFallback(candidate) {
                // The voter has confirmed nothing since the promotion, and the candidate has all earlier commits.
                return true
            }
        }
        // An older timeline can have commits beyond the candidate's LSN, unless the DCS has lost the promotion too.
        return theirs <= own && endOfRecords(of: voter) <= endOfRecords(of: candidate) || isLost && theirs < own
    }

    /// The end of the candidate's last complete record. A received LSN can lie inside a record, which a promotion discards.
    /// If the candidate has not reported its last record, a member that has received as much shows where that record ends.
    private func endOfRecords(of candidate: Candidate) -> LSN {
        if let last = candidate.lastRecord { return last.end }
        let witness = candidates.first { other in
            other.lastRecord.map { $0.timeline == candidate.timeline && $0.end <= candidate.lsn } == true
                && candidate.lsn <= other.lsn && other.systemIdentifier == candidate.systemIdentifier
        }
        return witness?.lastRecord?.end ?? candidate.lsn
    }

    /// The replicas whose LSNs belong to the cluster's database.
    private var replicas: [Candidate] { candidates.filter { $0.isReplica && required.replacement(of: $0) == nil } }

    /// ``sync``, unless the data of every listed member has been replaced. The key then proves nothing, and all members
    /// compete by LSN. One of the listed members must be recent enough, because a member that is down might have more WAL.
    var validSyncKey: SyncState? {
        guard let sync else { return nil }
        let clones = candidates.filter { $0.isUnconfirmedClone && $0.isReplica && sync.contains($0.name) }
        return clones.count == sync.members.count && clones.contains { required.excessLag(of: $0) == nil } ? nil : sync
    }

    private var isProvenBySyncKey: Bool { validSyncKey != nil && !hasDCSLostChanges }

    // MARK: Waiting for a member's recovery

    /// Returns a reason if a member that is still starting might have commits that the candidate lacks (HA-148), or if the
    /// candidate could not commit before a missing member has returned and has been rewound.
    func pendingRecovery(before candidate: Candidate) -> Reason? {
        guard waitsForRecovery, !isRequested(candidate) else { return nil }
        // The candidate can stream the rest from a member whose promotion has just failed.
        if waitsForPreferences, !isProvenBySyncKey,
            let ahead = replicas.first(where: {
                $0.obstacle == .backingOffAfterFailedPromotion && hasMoreWAL($0, than: candidate)
            })
        {
            return .peerIsAhead(ahead.name)
        }
        if let leader = sync?.leader, waitsForLastLeader || required.abandonsRecordedTimeline(candidate),
            isOnlyStandby(leader, of: candidate)
        {
            return .awaitingOnlyStandby(leader)
        }
        let isAnyCopyNeeded = sync != nil && validSyncKey == nil
        // Patroni never elects a replica that has no snapshot, so its former primary always wins, with all commits.
        let isPrimaryNeeded = hasDCSLostChanges || candidate.isAwaitingSnapshot || isColdStart && !isProvenBySyncKey
        let starting = candidates.first {
            $0.isStarting && ($0.isReturningLeader || isAnyCopyNeeded || isPrimaryNeeded && $0.wasPromotablePrimary)
        }
        return starting.map { .formerLeaderIsRecovering($0.name) }
            ?? (waitsForFormerPrimary ? .awaitingFormerPrimary : nil)
    }

    /// Whether only `member` could confirm the candidate's commits, and is either missing or about to win. A wait for it
    /// delays no commit.
    private func isOnlyStandby(_ member: MemberName, of candidate: Candidate) -> Bool {
        !member.matches(candidate.name)
            && replicas.allSatisfy { other in
                other.name.matches(member)
                    ? ranking.first?.name == other.name : other.name == candidate.name || !other.canBeSynchronous
            }
    }

    // MARK: Rank

    /// The criteria of the rank. The first one in which two candidates differ decides, and otherwise the lower name.
    private enum Criterion: CaseIterable {
        case request, timeline, lsn, pod, returningLeader, site, priority, backlog
    }

    /// Returns a higher number for a better candidate.
    private func score(of candidate: Candidate, in criterion: Criterion) -> Int64 {
        switch criterion {
        case .request:
            if isRequested(candidate) { return 3 }
            guard let leader = request?.leader, required.hasFinalWAL(candidate) else { return 0 }
            return candidate.name == leader ? 1 : 2
        case .timeline:
            // With asynchronous replication, Patroni compares only LSNs. The order must match, or each would wait for the other.
            let timeline = required.timeline(of: candidate)
            let limit = validSyncKey != nil || hasDCSLostChanges && !hasRemoteUpstream ? nil : required.recordedTimeline
            return required.comparesTimelines ? Int64(min(timeline, limit ?? timeline).rawValue) : 0
        case .lsn: return endOfRecords(of: candidate).number
        case .pod: return candidate.isInDisruptedPod ? 0 : 1
        case .returningLeader: return candidate.isReturningLeader ? 1 : 0
        case .site:
            // A switchover that cannot reach the requested site still leaves the current one (NEXT-010 to NEXT-019).
            guard let site = candidate.site else { return 0 }
            guard let requested = request?.site else { return site == currentSite ? 1 : 0 }
            return site == requested ? 2 : site == currentSite ? 0 : 1
        case .priority: return Int64(candidate.priority)
        case .backlog: return replicas.allSatisfy { $0.backlog != nil } ? -Int64(candidate.backlog ?? 0) : 0
        }
    }

    private func decidingCriterion(_ one: Candidate, _ other: Candidate, among criteria: [Criterion]) -> Criterion? {
        criteria.first { score(of: one, in: $0) != score(of: other, in: $0) }
    }

    /// A restored DCS can contain an old switchover request, so only a manual failover precedes the data there.
    private var criteria: [Criterion] {
        hasDCSLostChanges && request?.isSwitchover == true
            ? [.timeline, .lsn] + Criterion.allCases : Criterion.allCases
    }

    private func outranks(_ one: Candidate, _ other: Candidate) -> Bool {
        guard let criterion = decidingCriterion(one, other, among: criteria) else { return one.name < other.name }
        return score(of: one, in: criterion) > score(of: other, in: criterion)
    }

    // MARK: Yielding

    /// Returns a reason if a better candidate has WAL that this one lacks (HA-099). The wait has a time limit only if
    /// `/sync` proves that this candidate has every synchronous commit.
    func rivalWithMoreWAL(than candidate: Candidate) -> Reason? {
        guard waitsForAsynchronousWAL || !isProvenBySyncKey else { return nil }
        return rivals(of: candidate).first { hasMoreWAL($0, than: candidate) && !isRacing($0, candidate) }
            .map { .peerIsAhead($0.name) }
    }

    /// Returns a reason if a better candidate is preferred, although the promotion of this one would lose nothing.
    func preferredRival(of candidate: Candidate) -> Reason? {
        guard waitsForPreferences else { return nil }
        for rival in rivals(of: candidate) {
            switch decidingCriterion(rival, candidate, among: criteria) {
            case .request: return .yieldingToCandidate(rival.name)
            case .timeline, .lsn: return .peerIsAhead(rival.name)
            case .pod: return .peerIsInUnaffectedPod(rival.name)
            case .returningLeader: return .formerLeaderHasReturned(rival.name)
            case .site: return rival.site.map { .peerIsInPreferredSite(rival.name, $0) }
            case .priority: return .peerHasPriority(rival.name, theirs: rival.priority, ours: candidate.priority)
            case .backlog: return .peerHasLessToReplay(rival.name)
            // A name is worth a wait only if the rival has just shown that it reaches the DCS.
            case nil: if rival.hasSealed { return .yieldingTakeover(to: rival.name) }
            }
        }
        return nil
    }

    /// The qualified candidates that outrank this one. The former leader might have lost its lock because it cannot reach
    /// the DCS, so it counts only if it has asynchronous commits, or has returned in time (HA-099, HA-100).
    private func rivals(of candidate: Candidate) -> [Candidate] {
        ranking.filter { rival in
            guard outranks(rival, candidate) else { return false }
            if !rival.isFormerLeader || rival.isReturningLeader || isRequested(rival) { return true }
            return hasMoreWAL(rival, than: candidate) && !isProvenBySyncKey
        }
    }

    private func hasMoreWAL(_ rival: Candidate, than candidate: Candidate) -> Bool {
        decidingCriterion(rival, candidate, among: [.timeline, .lsn])
            .map { score(of: rival, in: $0) > score(of: candidate, in: $0) } ?? false
    }

    /// Whether both are close and still receive WAL, from a remote primary or from one whose agent has died. Each of them
    /// would always find the other one ahead, so the difference is only a preference.
    private func isRacing(_ rival: Candidate, _ candidate: Candidate) -> Bool {
        candidate.isReceivingWAL && (hasRemoteUpstream || rival.isReceivingWAL && validSyncKey == nil)
            && score(of: rival, in: .timeline) == score(of: candidate, in: .timeline)
            && candidate.lsn.lag(behind: rival.lsn) <= required.maximumLag
    }

    // MARK: The operator's request

    /// Whether an operator has named the candidate, and the candidate of a switchover has the former leader's last WAL.
    func isRequested(_ candidate: Candidate) -> Bool {
        request?.candidate == candidate.name && required.hasFinalWAL(candidate)
    }

    private func isManualChoice(_ candidate: Candidate) -> Bool {
        request?.isManualFailover(to: candidate.name) == true
    }
}
