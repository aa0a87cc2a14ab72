// Compares timelines before a replica changes its upstream, because two different timelines can have the same ID.

import PatroniClusterModel

/// Verifies a replica's timeline before the replica connects to a new upstream. The timeline must either have been
/// streamed from the member that created it, or be compared with the leader's timeline.
///
/// The check is needed because streaming replication requests a timeline by ID and overwrites local WAL. PostgreSQL
/// cannot distinguish two promotions with the same ID, and members that run Patroni do not reserve IDs
/// (``TimelineIDReservation``). With synchronous replication, a replica that might be ahead of the leader is compared too.
enum UpstreamTimelineCheck {
    static let rules: [Rule] = [
        Rule(
            "not-ready-yet",
            """
            If this replica's timeline might conflict with the new leader's, the agent waits until the leader has \
            been promoted, so that the timelines can be compared.
            """
        ) { situation in
            guard isNeeded(situation), RejoinLeaderRules.needsTimelineComparison(situation),
                !RejoinLeaderRules.isLeaderRunningAsPrimary(situation),
                let leader = situation.leader
            else {
                return nil
            }
            return .endCycle(.waitingForLeaderToPromote(leader), again: .seconds(1))
        },
        compareFirst,
        Rule(
            "not-compared",
            """
            If the timelines could not be compared, for example because the leader did not respond, the replica \
            keeps its current upstream server and the agent retries later.
            """
        ) { situation in
            guard isNeeded(situation), case .comparisonFailed(let why) = situation.ruleState.divergence,
                FollowerRules.desiredUpstream(situation) == situation.leader.map(FollowTarget.member)
            else { return nil }
            return .endCycle(.divergenceUnknown(why))
        },
    ]

    /// The only rule that also applies to a standby leader. Its source can be a standby, with which no comparison
    /// succeeds, so it must not wait for one.
    static let compareFirst = Rule(
        "compare-first",
        """
        If this member's timeline might conflict with the primary's, the agent compares the timelines before it \
        changes the upstream server. Two different timelines can have the same ID, and streaming the primary's \
        would then overwrite local WAL.
        """
    ) { situation in
        guard isNeeded(situation), let leader = situation.leader,
            RejoinLeaderRules.isLeaderRunningAsPrimary(situation), RejoinLeaderRules.needsTimelineComparison(situation)
        else { return nil }
        let source: HistorySource = situation.isStandbyCluster ? .remote : .member(leader)
        return .act(.startJob(.checkDivergence(from: source)), because: .comparingTimelines(with: source))
    }

    /// Whether the upstream must stay unchanged until the data is rewound or reinitialized, so that diverged WAL is not
    /// overwritten.
    static func blocksUpstreamChange(_ situation: Situation) -> Bool {
        guard isNeeded(situation) else { return false }
        return switch situation.ruleState.divergence {
        case .needsReinit: true
        // A standby leader reports the source's refusal to stream as the cause.
        case .diverged, .rewindFailed: !situation.isStandbyCluster
        case .unchecked, .none, .comparisonFailed: false
        }
    }

    /// Whether the replica's timeline must be compared with the leader's before the upstream is changed. Timeline 1
    /// cannot conflict with another one, because no promotion created it.
    private static func isNeeded(_ situation: Situation) -> Bool {
        guard let state = situation.facts.upstream, state != .upToDate,
            let own = situation.runningServer?.timeline, FollowerRules.desiredUpstream(situation) != .nobody
        else { return false }
        // A former primary that has diverged could not start with its archive.
        if state == .endsIsolation, !situation.isStandbyCluster { return true }
        if mightConfirmCommitsFalsely(on: own, situation) { return true }
        guard own > Timeline(1) else { return false }
        if situation.isStandbyCluster {
            // The source has its own DCS, so it might have reused the ID of this cluster's last promotion.
            return situation.holdsLeaderLock && own == situation.cluster?.timeline
                && FollowerRules.shouldStream(situation)
        }
        guard let leader = situation.cluster?.leaderMember else { return false }
        guard let theirs = leader.timeline, !situation.hasConflictingTimeline else { return true }
        return own > theirs || own == theirs && leader.role == .primary
            || !wasTimelineStreamedFromItsCreator(own, situation)
    }

    /// A replica that is beyond the leader's fork reports its LSN on the old timeline, and PostgreSQL takes that as the
    /// confirmation of the new commits below it.
    private static func mightConfirmCommitsFalsely(on own: Timeline, _ situation: Situation) -> Bool {
        guard situation.settings.isSynchronous, !situation.isStandbyCluster,
            let leader = situation.cluster?.leaderMember
        else { return false }
        if leader.timeline == own { return leader.role != .primary && situation.ownLSN > leader.position ?? .zero }
        let fork = situation.cluster?.history?.rows.first { $0.timeline == own }?.switchpoint
        return fork.map { situation.ownLSN > $0 } ?? true
    }

    private static func wasTimelineStreamedFromItsCreator(_ own: Timeline, _ situation: Situation) -> Bool {
        guard let streamed = situation.ruleState.lastLeaderStreamedFrom, streamed.timeline == own else { return false }
        let creator = situation.cluster?.history?.rows.first { $0.timeline.next == own }?.newLeader
        return creator == nil || creator == streamed.leader
    }

    /// Returns the upstream for a server that is about to start. A former primary starts without an upstream until
    /// divergence is ruled out. This is possible because a former primary can reach a consistent state from its own
    /// WAL. With synchronous replication, so does a replica that could confirm commits that it lacks.
    static func upstreamAtStartup(desired target: FollowTarget, _ situation: Situation) -> FollowTarget {
        if situation.isStandbyCluster { return target }
        let divergence = situation.ruleState.divergence
        let isUnverifiedPrimary = situation.ruleState.ownTimeline != nil && divergence != .none
        let isDivergedStandby = situation.settings.isSynchronous && divergence.isConfirmed(on: nil)
        return isUnverifiedPrimary || isDivergedStandby || isUnverifiedStandby(situation) ? .nobody : target
    }

    /// Whether a replica that does not accept connections might have diverged, and would confirm the leader's synchronous commits
    /// if it connected. A base backup that has replayed nothing cannot be compared, and might need its upstream to start.
    static func isUnverifiedStandby(_ situation: Situation) -> Bool {
        situation.settings.isSynchronous && !situation.isStandbyCluster && situation.leader != nil
            && situation.ruleState.divergence != .none && situation.ruleState.ownTimeline == nil
            && [.inArchiveRecovery, .shutDownInRecovery].contains(situation.controlData?.state)
    }
}
