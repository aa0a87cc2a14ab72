// The reasons for decisions. Tests assert on the cases, and `Reason+Text.swift` converts them to log lines.

import PatroniClusterModel
import PatroniSupport

/// The reason for a decision.
package enum Reason: Sendable, Hashable, Codable {
    // Reasons for leading or for following a leader.
    case leading
    case primaryWithoutLockWhilePaused
    /// PostgreSQL is running normally but rejects the agent's connection.
    case loginRefused(leader: MemberName, LoginRefusal)
    case following(leader: MemberName)
    case notStreaming(leader: MemberName, StreamObstacle)
    case followingNobody
    case standbyLeading
    case standbyLeadingNotStreaming(StreamObstacle)
    case followingStandbyLeader(MemberName)
    case followingOldStandbyLeader
    case standbyLeaderByAcquiring
    case standbyLeaderByHolding
    case noLongerStandbyLeader
    case promotedByAcquiring
    case promotedByHolding
    case acquiredAsPrimary
    case renewedLock(during: Job)
    case jobInProgress(Job)
    /// A former primary is starting as a replica.
    case startingAfterDemotion
    case recheckingAfterCancel
    case waitingToBecomePrimary
    case changingUpstream(FollowTarget)
    case resumingReplay
    case waitingForLeaderToPromote(MemberName)
    case waitingForSuccessor
    case comparing(with: HistorySource)
    case waitingForCheckpointBeforeRewind(MemberName)
    case divergenceUnknown(String)
    case reinitializingDiverged
    case reinitializingMissingWAL(String)
    case copyingSlots([String])

    // The leader race
    case notAllowedToLead
    case withoutWatchdog(String)
    case releasedWithoutWatchdog(String)
    case olderTimeline(own: Timeline?, recorded: Timeline)
    case tooFarBehind(ByteCount)
    case primaryStillAlive(MemberName)
    case peerIsAhead(MemberName)
    case peerHasPriority(MemberName, theirs: Int, ours: Int)
    case notHealthiestWhilePaused
    case backingOff
    case healthiest
    case lostRace
    case raceUndecided(DCSError)
    case yieldingTo(MemberName)
    case notSynchronous
    case raceBackoff(left: Duration)
    case notInFailsafeMap
    case mayHaveFailsafePromise([MemberName])
    case boundByFailsafePromise(MemberName)
    case tooFewVotes(Int, quorum: Int)

    // Sealed failover
    case leaderUnreachable(MemberName)
    case leaderReachable(MemberName, by: MemberName)
    case sealed(against: MemberName)
    /// This member stops receiving WAL from the former leader, because the election needs this member's final LSN.
    case disconnectingFromFormerLeader
    case tooFewSeals(Int, needed: Int)
    case yieldingTakeover(to: MemberName)
    case enoughSeals([MemberName], needed: Int)
    case mostAdvancedSuccessor
    case alreadyLeaderInSyncKey
    case promotedBySeals
    case unreachable(by: [MemberName])
    case replaced(by: MemberName)

    // Losing the leadership
    case demotedWithoutLock
    case demotedByLosingRace
    case demotedByFailedUpdate
    case demotedNotHealthiest
    case demotedNotAllowed
    case demotedWithoutWatchdog(String)
    case demotedDCSUnreachable
    case cannotBePrimary(holdsKey: Bool)
    case notPromotingFailedUpdate
    case leaderKeyGone
    case continuingWhilePaused
    case lockLostBeforePromotion
    case lockLostDuringJob(Job)
    case dcsUnreachable(DCSError)
    case dcsUnreachableLeaseValid(left: Duration, DCSError)
    case continuingInFailsafe
    case failsafeNotAccepted(left: Duration, [MemberName: String])
    case releasedNotPrimary

    // Starting and stopping
    case startingPrimary
    case startingWithLock
    case startingAsSecondary
    case startingAsStandbyLeader
    case followingRemoteMember
    case startedReadOnly
    case releasedAfterFailedStart
    case startFailed(String)
    case stoppedToFailOver
    case stoppedAfterStartTimeout
    case promotionStalled
    case inheritedPromotion
    case suspendedTooLong
    case stoppedAfterLockLostDuringStart
    case stillStarting(left: Duration)
    case startTimedOutWithoutFailoverCandidate
    case starting
    case notRunningWhilePaused
    case releasedNotRunning
    case serverUnresponsive(String)
    case stoppedUnresponsive
    case rewinding(HistorySource)
    case rewindFailed(String)
    case needsReinit(String)
    case rewindPostponed(HistorySource)

    // Bootstrap
    case bootstrapping
    case bootstrappingStandbyLeader
    case lostInitializeRace
    case initializeKeyOutcomeUnknown(DCSError)
    case waitingForLeaderToBootstrap
    case waitingForStandbyLeaderToBootstrap
    case cloning(CloneSource)
    case cloneFailed(String)
    case emptyWhilePaused
    case releasedEmptyDirectory
    case releasedInaccessibleDirectory
    case releasedUnreadableDirectory
    case directoryVanished
    case directoryInaccessible(String)
    case directoryUnreadable(String)
    case initializedCluster
    case bootstrapFailed(String)
    case finishingBootstrap

    // Identity
    case foreignSystemIdentifier(own: SystemIdentifier, cluster: SystemIdentifier)
    case releasedOnSystemIdentifierMismatch
    case systemIdentifierChangedWhilePaused(own: SystemIdentifier, cluster: SystemIdentifier)
    case replicaWithoutCluster
    case nameIsTaken
    case writingInitializeKey
    case upgrading(to: Int)
    /// This member's data predates the last major upgrade.
    case hasOldDatabase
    case cloningUpgradedLeader(MemberName)
    case restoringConfiguration
    case recordingHistory

    // Duplicate members and a restored DCS
    /// The leader lock has this member's name, but another agent acquired it.
    case lockHeldByOtherAgent
    /// The leader lock is released. It has this member's name, but this agent did not win it in an election, and this
    /// member is not eligible for promotion.
    case releasedUnverifiedLock(PromotionObstacle)
    /// Another member has agreed to let a primary with this member's name continue in failsafe mode, and that primary
    /// belongs to a different agent.
    case otherAgentInFailsafe
    case waitingInEmptyDCS(left: Duration)
    case reclaimingLock
    case repairingRestoredKeys
    case releasedRestoredLock
    /// The DCS was restored from a backup. The member that was the leader before the restore can still have a valid
    /// lease for the time `left`.
    case waitingAfterRestore(MemberName, left: Duration)
    /// The DCS was restored from a backup, and too few of the listed members have confirmed that this member has all
    /// acknowledged commits.
    case unconfirmedAfterRestore([MemberName])

    // Switchover and failover
    case awaitingSchedule(ScheduledTime)
    case demotingOnRequest(FailoverRequest)
    case requestLeaderMismatch(FailoverRequest)
    case requestTargetsSelf(FailoverRequest)
    case requestNeedsCandidate(FailoverRequest)
    case requestStale(FailoverRequest)
    case noHealthyCandidate(FailoverRequest, [MemberName: PromotionObstacle])
    case requestFulfilled

    case tooManySteps

    private enum CodingKeys: String, CodingKey {
        case leading, primaryWithoutLockWhilePaused = "leadingWithoutKeyWhilePaused", loginRefused, following,
            notStreaming, followingNobody
        case standbyLeading, standbyLeadingNotStreaming, followingStandbyLeader, followingOldStandbyLeader
        case standbyLeaderByAcquiring, standbyLeaderByHolding, noLongerStandbyLeader, promotedByAcquiring
        case promotedByHolding, acquiredAsPrimary, renewedLock = "keepingTheKey", jobInProgress, startingAfterDemotion,
            recheckingAfterCancel = "lookingAgain"
        case waitingToBecomePrimary, changingUpstream, resumingReplay, waitingForLeaderToPromote, waitingForSuccessor
        case comparing, waitingForCheckpointBeforeRewind = "waitingForCheckpoint", divergenceUnknown,
            reinitializingDiverged, reinitializingMissingWAL = "reinitializingWithoutLog"
        case copyingSlots, notAllowedToLead, withoutWatchdog, releasedWithoutWatchdog, olderTimeline, tooFarBehind
        case primaryStillAlive, peerIsAhead, peerHasPriority, notHealthiestWhilePaused, backingOff, healthiest, lostRace
        case raceUndecided, yieldingTo, notSynchronous, raceBackoff, notInFailsafeMap, mayHaveFailsafePromise =
            "mayHavePromised", boundByFailsafePromise = "promisedToWait"
        case tooFewVotes, leaderUnreachable = "leaderMissed", leaderReachable = "leaderHeard", sealed,
            disconnectingFromFormerLeader = "leavesFormerLeader", tooFewSeals, yieldingTakeover = "leavesTakeover"
        case enoughSeals, mostAdvancedSuccessor, alreadyLeaderInSyncKey = "leadsInSync", promotedBySeals, unreachable =
            "unheard", replaced, demotedWithoutLock = "demotedWithoutKey"
        case demotedByLosingRace, demotedByFailedUpdate, demotedNotHealthiest, demotedNotAllowed, demotedWithoutWatchdog
        case demotedDCSUnreachable = "demotedStoreGone", cannotBePrimary, notPromotingFailedUpdate, leaderKeyGone,
            continuingWhilePaused
        case lockLostBeforePromotion = "promotionLost", lockLostDuringJob = "jobLost", dcsUnreachable = "storeSilent",
            dcsUnreachableLeaseValid = "storeSilentLeaseValid", continuingInFailsafe, failsafeNotAccepted
        case releasedNotPrimary, startingPrimary, startingWithLock = "startingWithKey", startingAsSecondary,
            startingAsStandbyLeader
        case followingRemoteMember, startedReadOnly, releasedAfterFailedStart, startFailed, stoppedToFailOver
        case stoppedAfterStartTimeout = "stoppedStartTimeout", promotionStalled = "promotionStandsStill",
            inheritedPromotion, suspendedTooLong, stoppedAfterLockLostDuringStart = "stoppedStartLostKey"
        case stillStarting, startTimedOutWithoutFailoverCandidate = "startTimeoutNoFailover", starting,
            notRunningWhilePaused, releasedNotRunning
        case serverUnresponsive = "serverDoesNotAnswer", stoppedUnresponsive, rewinding, rewindFailed, needsReinit =
            "needsCopy", rewindPostponed
        case bootstrapping, bootstrappingStandbyLeader, lostInitializeRace, initializeKeyOutcomeUnknown =
            "initializeUnknown"
        case waitingForLeaderToBootstrap, waitingForStandbyLeaderToBootstrap, cloning, cloneFailed, emptyWhilePaused
        case releasedEmptyDirectory, releasedInaccessibleDirectory, releasedUnreadableDirectory, directoryVanished
        case directoryInaccessible, directoryUnreadable, initializedCluster, bootstrapFailed, finishingBootstrap
        case foreignSystemIdentifier, releasedOnSystemIdentifierMismatch = "releasedForeignIdentifier",
            systemIdentifierChangedWhilePaused = "foreignWhilePaused", replicaWithoutCluster, nameIsTaken
        case writingInitializeKey = "writingInitialize", upgrading, hasOldDatabase, cloningUpgradedLeader =
            "copyingUpgraded", restoringConfiguration, recordingHistory
        case lockHeldByOtherAgent, releasedUnverifiedLock, otherAgentInFailsafe, waitingInEmptyDCS, reclaimingLock
        case repairingRestoredKeys, releasedRestoredLock, waitingAfterRestore, unconfirmedAfterRestore, awaitingSchedule
        case demotingOnRequest, requestLeaderMismatch = "requestNotForUs", requestTargetsSelf = "requestToOurselves",
            requestNeedsCandidate, requestStale
        case noHealthyCandidate, requestFulfilled, tooManySteps
    }
    private enum LoginRefusedCodingKeys: String, CodingKey { case leader, _1 }
    private enum FollowingCodingKeys: String, CodingKey { case leader }
    private enum NotStreamingCodingKeys: String, CodingKey { case leader, _1 }
    private enum RenewedLockCodingKeys: String, CodingKey { case during }
    private enum ComparingCodingKeys: String, CodingKey { case with }
    private enum OlderTimelineCodingKeys: String, CodingKey { case own, recorded }
    private enum PeerHasPriorityCodingKeys: String, CodingKey { case _0, theirs, ours }
    private enum RaceBackoffCodingKeys: String, CodingKey { case left }
    private enum TooFewVotesCodingKeys: String, CodingKey { case _0, quorum }
    private enum LeaderReachableCodingKeys: String, CodingKey { case _0, by }
    private enum SealedCodingKeys: String, CodingKey { case against }
    private enum TooFewSealsCodingKeys: String, CodingKey { case _0, needed }
    private enum YieldingTakeoverCodingKeys: String, CodingKey { case to }
    private enum EnoughSealsCodingKeys: String, CodingKey { case _0, needed }
    private enum UnreachableCodingKeys: String, CodingKey { case by }
    private enum ReplacedCodingKeys: String, CodingKey { case by }
    private enum CannotBePrimaryCodingKeys: String, CodingKey { case holdsKey }
    private enum DcsUnreachableLeaseValidCodingKeys: String, CodingKey { case left, _1 }
    private enum FailsafeNotAcceptedCodingKeys: String, CodingKey { case left, _1 }
    private enum StillStartingCodingKeys: String, CodingKey { case left }
    private enum ForeignSystemIdentifierCodingKeys: String, CodingKey { case own, cluster }
    private enum SystemIdentifierChangedWhilePausedCodingKeys: String, CodingKey { case own, cluster }
    private enum UpgradingCodingKeys: String, CodingKey { case to }
    private enum WaitingInEmptyDCSCodingKeys: String, CodingKey { case left }
    private enum WaitingAfterRestoreCodingKeys: String, CodingKey { case _0, left }
}

extension Reason {
    /// Whether the reason is logged as a warning, so that operators see it without reading the regular log lines.
    package var isWarning: Bool {
        switch self {
        case .loginRefused, .notStreaming, .standbyLeadingNotStreaming, .reinitializingMissingWAL,
            .reinitializingDiverged, .needsReinit,
            .rewindFailed, .cloneFailed, .bootstrapFailed, .startFailed:
            true
        case .demotedWithoutLock, .demotedByLosingRace, .demotedByFailedUpdate, .demotedNotHealthiest,
            .demotedNotAllowed, .demotedDCSUnreachable, .demotedWithoutWatchdog, .withoutWatchdog,
            .releasedWithoutWatchdog, .cannotBePrimary, .leaderKeyGone, .lockLostBeforePromotion, .lockLostDuringJob:
            true
        case .lockHeldByOtherAgent, .releasedUnverifiedLock, .reclaimingLock, .repairingRestoredKeys,
            .releasedRestoredLock, .waitingAfterRestore, .unconfirmedAfterRestore, .otherAgentInFailsafe,
            .waitingInEmptyDCS:
            true
        case .dcsUnreachable, .dcsUnreachableLeaseValid, .continuingInFailsafe, .failsafeNotAccepted: true
        case .leaderUnreachable, .leaderReachable, .sealed, .tooFewSeals, .enoughSeals, .yieldingTakeover, .unreachable,
            .replaced,
            .mostAdvancedSuccessor:
            true
        case .stoppedToFailOver, .stoppedAfterStartTimeout, .promotionStalled, .stoppedAfterLockLostDuringStart,
            .stoppedUnresponsive, .inheritedPromotion, .suspendedTooLong,
            .serverUnresponsive, .releasedAfterFailedStart:
            true
        case .directoryVanished, .directoryInaccessible, .directoryUnreadable, .releasedEmptyDirectory,
            .releasedInaccessibleDirectory, .releasedUnreadableDirectory, .releasedOnSystemIdentifierMismatch:
            true
        default: false
        }
    }

    /// Returns the reason for releasing the leader lock when the data directory is unusable.
    static func releasedWithoutData(_ directory: DataDirectory) -> Reason {
        switch directory {
        case .inaccessible: .releasedInaccessibleDirectory
        case .unreadable: .releasedUnreadableDirectory
        case .empty, .initialized: .releasedEmptyDirectory
        }
    }
}
