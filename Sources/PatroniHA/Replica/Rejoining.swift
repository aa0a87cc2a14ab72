// Rules for rejoining a leader: the member either replicates directly, or first has to discard WAL that the leader
// never had.

import PatroniClusterModel

/// The steps before a member follows the leader: compare timelines, rewind, and reinitialize. A stopped server is not
/// started until they are complete (HA-146). ``StoppedServer`` uses them for a stopped server, and ``Following`` for a
/// running one.
enum Rejoining {
    /// The rules for a stopped server.
    static let whileStopped = [
        notReady, compare, rewindCheckpoint, rewindLater, rewind, pausedDiverged, cloneAfterFailedRewind, cloneDiverged,
        needsCopy, start,
    ]
    /// The rules for a running replica that is not streaming. They do not apply in maintenance mode.
    static let whileRunning = [
        compare, rewindCheckpoint, rewindLater, rewind, cloneAfterFailedRewind, cloneDiverged, needsCopy,
    ].map(Following.whenNotPaused)
    /// The rules for a standby leader. The rewind job itself checks the remote primary's checkpoint.
    static let whileLeadingStandbys = [compare, rewindLater, rewind].map(Following.whenNotPaused)

    private static let notReady = Rule(
        "not-ready", "A leader that is still promoting can't be compared with; it takes a moment (HA-236)."
    ) {
        now in
        guard let leader = leaderToCompare(now)?.member, !isReady(now),
            now.isWithin(now.settings.loopWait, of: now.memory.stoppedSince)
        else { return nil }
        return .settled(.waitingForLeaderToPromote(leader), again: .milliseconds(200))
    }

    private static let compare = Rule(
        "compare", "Before following a leader, know whether we hold more than the leader (HA-234)."
    ) { now in
        guard let leader = leaderToCompare(now), isReady(now), needsComparison(now) else { return nil }
        return .act(.begin(.checkDivergence(from: leader)), because: .comparing(with: leader))
    }

    private static let rewindCheckpoint = Rule(
        "rewind-checkpoint",
        "pg_rewind reads the leader's timeline from its checkpoint, which must come first (HA-239)."
    ) { now in
        guard now.memory.divergence == .diverged, canRewind(now), !now.isStandbyCluster,
            let leader = now.cluster?.leaderMember, leader.awaitsCheckpoint
        else { return nil }
        return .settled(.waitingForCheckpoint(leader.name), again: .milliseconds(500))
    }

    private static let rewindLater = Rule(
        "rewind-later", "The last attempt could not begin or was called off: not again at once (HA-246)."
    ) { now in
        guard now.memory.divergence == .diverged, canRewind(now), let leader = leaderToCompare(now),
            now.isWithin(now.settings.loopWait, of: now.memory.rewindPostponedAt)
        else { return nil }
        return .settled(.rewindPostponed(leader), again: .seconds(1))
    }

    private static let rewind = Rule("rewind", "What the leader never had is cut off and replaced (HA-238).") { now in
        guard now.memory.divergence == .diverged, canRewind(now), let leader = leaderToCompare(now) else {
            return nil
        }
        return .act(.begin(.rewind(from: leader)), because: .rewinding(leader))
    }

    private static let pausedDiverged = Rule(
        "paused-diverged",
        "In maintenance mode nothing is thrown away: what a switchover has left diverged waits for its end (HA-167)."
    ) { now in
        guard now.isPaused, now.server == .stopped, leaderToCompare(now) != nil, needsCloning(now) else {
            return nil
        }
        return .settled(.notRunningWhilePaused)
    }

    private static let cloneAfterFailedRewind = Rule(
        "clone-after-failed-rewind", "The operator allows throwing the data away when a rewind fails (HA-245)."
    ) {
        now in
        guard case .rewindFailed = now.memory.divergence, leaderToCompare(now) != nil,
            now.settings.removeDataDirectoryOnRewindFailure || now.settings.removeDataDirectoryOnDivergedTimelines
        else { return nil }
        return .act(.begin(.reinitialize(from: source(now))), because: .reinitializingDiverged)
    }

    private static let cloneDiverged = Rule(
        "clone-diverged", "Nothing to rewind with, but the operator allows throwing the data away (HA-247)."
    ) {
        now in
        guard now.memory.divergence == .diverged && !canRewind(now) || isForked(now) != nil,
            leaderToCompare(now) != nil, now.leader != nil, now.settings.removeDataDirectoryOnDivergedTimelines
        else { return nil }
        return .act(.begin(.reinitialize(from: source(now))), because: .reinitializingDiverged)
    }

    private static let needsCopy = Rule(
        "needs-copy",
        "Two timelines of the same number must never mix: neither started nor rewound, the operator must decide."
    ) { now in
        guard let why = isForked(now), leaderToCompare(now) != nil else { return nil }
        return .settled(.needsCopy(why))
    }

    private static let start = Rule("start", "Everything else is sorted out by streaming.") { now in
        guard now.server == .stopped, now.leader != nil, !now.holdsLeaderKey else { return nil }
        let target = ComparingFirst.firstTarget(Following.target(now), now)
        return .act(.begin(.start(.standby(target))), because: .startingAsSecondary)
    }

    /// Returns the server to compare timelines with, or nil if no other member is the leader. In a standby cluster, all
    /// members including the leader compare with the remote primary (HA-229).
    private static func leaderToCompare(_ now: Situation) -> HistorySource? {
        if let remote = now.settings.standbyCluster { return remote.hasServer ? .remote : nil }
        guard let leader = now.leader, leader != now.me else { return nil }
        return .member(leader)
    }

    /// Returns the clone source for a reinitialization.
    private static func source(_ now: Situation) -> CloneSource {
        guard let leader = now.leader, leader != now.me else { return .remote }
        return EmptyDataDirectory.cloneSource(now, leader: leader)
    }

    /// Whether to compare timelines now. An inconclusive comparison is repeated after a delay. A replica that is still
    /// not streaming after `ttl` is compared again, because the leader might have changed state since.
    static func needsComparison(_ now: Situation) -> Bool {
        switch now.memory.divergence {
        case .unchecked: true
        case .unknown: !now.isWithin(patience(now), of: now.memory.comparedAt)
        // A later leader might have the same history as this member.
        case .needsCopy: !now.isWithin(now.settings.ttl, of: now.memory.comparedAt)
        case .none: Following.shouldStream(now) && !now.isWithin(now.settings.ttl, of: now.memory.comparedAt)
        case .diverged, .rewindFailed: false
        }
    }

    /// The delay before an inconclusive comparison is retried. It is longer for a running replica in a standby cluster,
    /// because the remote primary can be unreachable for long and waiting costs nothing.
    private static func patience(_ now: Situation) -> Duration {
        now.isStandbyCluster && now.running != nil ? now.settings.ttl : now.settings.loopWait
    }

    /// Whether the leader reports that it is a running primary. The remote primary of a standby cluster has no member
    /// key, so it is always tried.
    static func isReady(_ now: Situation) -> Bool {
        if now.isStandbyCluster { return true }
        guard let leader = now.cluster?.leaderMember else { return false }
        return leader.role == .primary && leader.connectionURL != nil
    }

    /// Whether only a reinitialization can return this member to the leader's history.
    private static func needsCloning(_ now: Situation) -> Bool {
        if case .rewindFailed = now.memory.divergence { return true }
        return now.memory.divergence == .diverged && !canRewind(now) || isForked(now) != nil
    }

    private static func isForked(_ now: Situation) -> String? {
        if case .needsCopy(let why) = now.memory.divergence { why } else { nil }
    }

    private static func canRewind(_ now: Situation) -> Bool {
        now.settings.usePgRewind && now.control?.allowsRewind == true
    }
}
