// The reasons for decisions. Tests assert on the cases, and `Reason+Text.swift` converts them to log lines.

import PatroniClusterModel
import PatroniSupport

/// The reason for a decision.
package enum Reason: Sendable, Hashable, Codable {
    // Reasons for leading or for following a leader.
    case leading
    case primaryWithoutLockWhilePaused
    /// PostgreSQL is running normally but rejects the agent's connection.
    case agentConnectionRejected(leader: MemberName, LoginRefusal)
    case following(leader: MemberName)
    case notStreaming(leader: MemberName, StreamingFailure)
    case followingNobody
    case standbyLeading
    case standbyLeadingNotStreaming(StreamingFailure)
    case followingStandbyLeader(MemberName)
    case followingOldStandbyLeader
    case becameStandbyLeaderByAcquiringLock
    case becameStandbyLeaderWhileHoldingLock
    case noLongerStandbyLeader
    case promotedAfterAcquiringLock
    case promotedWhileHoldingLock
    case acquiredLockAsPrimary
    case renewedLock(during: Job)
    case jobInProgress(Job)
    /// A former primary is starting as a replica.
    case startingAfterDemotion
    case recheckingAfterJobCancellation
    case waitingToBecomePrimary
    case changingUpstream(FollowTarget)
    case resumingReplay
    case waitingForLeaderToPromote(MemberName)
    case waitingForNewLeaderAfterDemotion
    case comparingTimelines(with: HistorySource)
    case waitingForCheckpointBeforeRewind(MemberName)
    case divergenceUnknown(String)
    case reinitializingDiverged
    case reinitializingMissingWAL(String)
    case reinitializingAfterFailedReplay(String)
    case restartingAfterBackupReplay
    case copyingSlots([String])

    // The leader race
    case taggedNoFailover
    case watchdogUnusable(String)
    case releasedLockWatchdogUnusable(String)
    case olderTimeline(own: Timeline?, recorded: Timeline)
    case tooFarBehind(ByteCount)
    case primaryStillAlive(MemberName)
    case formerLeaderRunsWithoutAgent(MemberName)
    case confirmingFormerLeaderIsDown(MemberName)
    case formerLeaderIsRecovering(MemberName)
    case awaitingOnlyStandby(MemberName)
    case awaitingFormerPrimary
    case examiningStoppedPrimary
    case formerLeaderHasReturned(MemberName)
    /// An obstacle that a member does not report about itself, such as being unreachable.
    case cannotBePromoted(PromotionObstacle)
    case planUnreadable(String)
    case peerIsAhead(MemberName)
    case peerHasPriority(MemberName, theirs: Int, ours: Int)
    case peerIsInPreferredSite(MemberName, Site)
    case peerHasLessToReplay(MemberName)
    case peerIsInUnaffectedPod(MemberName)
    case notPromotingInMaintenanceMode
    case backingOffAfterFailedPromotion
    case healthiestInLeaderRace
    case lostRace
    case lockAcquisitionOutcomeUnknown(DCSError)
    case yieldingToCandidate(MemberName)
    case notSynchronous
    case unconfirmedClone
    case unfinishedRebuild
    case behindSource
    case raceBackoff(left: Duration)
    case notInFailsafeMap
    case mayHaveFailsafePromise([MemberName])
    case boundByFailsafePromise(MemberName)
    case tooFewVotes(Int, quorum: Int)

    // Sealed failover
    case leaderUnreachable(MemberName)
    case leaderReachableByOtherMember(MemberName, by: MemberName)
    case sealed(against: MemberName)
    /// This member is disconnecting from the former leader, so that its LSN stops changing before the election.
    case disconnectingFromFormerLeader
    case tooFewSealedStandbys(Int, needed: Int)
    case primaryMightBeServing, replayingBeforeTakeover, couldNotCommitAfterTakeover
    case yieldingTakeover(to: MemberName)
    case takingOverWithEnoughSealedStandbys([MemberName], needed: Int)
    case takingOverAsMostAdvancedReplica
    case alreadyLeaderInSyncKey
    case promotedInSealedFailover
    /// It occurs only in stored flight records.
    case demotingBecauseUnreachable(by: [MemberName])
    case demotingBecauseReplaced(by: MemberName)

    // Losing the leadership
    case demotedWithoutLock
    case demotedByLosingRace
    case demotedAfterFailedLockRenewal
    case demotedNotHealthiest
    case demotedBecauseTaggedNoFailover
    case demotedWithoutWatchdog(String)
    case demotedDCSUnreachable
    case cannotBePrimaryInStandbyCluster(holdsKey: Bool)
    case notPromotingAfterFailedLockRenewal
    case leaderKeyGone
    case stayingPrimaryAfterFailedRenewalWhilePaused
    case lockLostBeforePromotion
    case lockLostDuringJob(Job)
    case dcsUnreachable(DCSError)
    case dcsUnreachableLeaseValid(left: Duration, DCSError)
    case continuingInFailsafe
    case failsafeNotAccepted(left: Duration, [MemberName: String])
    case releasedLockBecauseNotPrimary

    // Starting and stopping
    case startingPrimary
    case startingReadOnlyWithLock
    case startingAsReplica
    case startingAsStandbyLeader
    case followingRemoteMember
    case startingReadOnlyWithoutDCS
    case releasedLockAfterFailedStart
    case startFailed(String)
    case stoppedToFailOver
    case stoppedAfterStartTimeout
    /// Occurs only in the flight records of version 1.0.0 and earlier.
    case promotionStalled
    case promotionCancelledForFailover
    case restartingToDiscardPromotionRequest
    case primarySuspendedTooLong
    case stoppedAfterLockLostDuringStart
    case stillStarting(left: Duration)
    case startTimedOutWithoutFailoverCandidate
    case starting
    case notRunningWhilePaused
    case releasedLockBecauseNotRunning
    case serverUnresponsive(String)
    case stoppedUnresponsivePrimary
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
    case dataDirectoryEmptyWhilePaused
    case releasedLockDataDirectoryEmpty
    case releasedLockDataDirectoryInaccessible
    case releasedLockSystemIdentifierUnreadable
    case dataDirectoryVanished
    case dataDirectoryInaccessible(String)
    case systemIdentifierUnreadable(String)
    case initializedCluster
    case bootstrapFailed(String)
    case finishingBootstrap

    // Identity
    case foreignSystemIdentifier(own: SystemIdentifier, cluster: SystemIdentifier)
    case releasedLockOnSystemIdentifierMismatch
    case systemIdentifierChangedWhilePaused(own: SystemIdentifier, cluster: SystemIdentifier)
    case replicaWithoutInitializeKey
    case memberNameIsTaken
    case writingInitializeKey
    case registeringNewDatabase
    case resettingKeysOfFormerRole(FormerRoleKeys)
    case upgrading(to: Int)
    /// This member's data predates the last major upgrade.
    case dataPredatesMajorUpgrade
    case cloningUpgradedLeader(MemberName)
    case switchingToRestoredData
    /// A restore of the cluster has replaced this member's data.
    case dataPredatesRestore
    case cloningRestoredLeader(MemberName)
    case hasOnlyRestoredCopy
    case writingMissingDynamicConfiguration
    case recordingTimelineHistory

    // Duplicate members and a restored DCS
    /// The leader lock has this member's name, but another agent acquired it.
    case lockHeldByOtherAgent
    /// This member released a leader lock that had its name. The agent had not won the lock in an election, and the
    /// member is not eligible for promotion.
    case releasedUnverifiedLock(PromotionObstacle)
    /// A different agent with this member's name is running as the primary in failsafe mode, as shown by another
    /// member's failsafe promise.
    case sameNamedAgentIsFailsafePrimary
    case waitingForPrimaryInEmptyDCS(left: Duration)
    case reclaimingLockAfterDCSRestore
    case rewritingKeysAfterDCSRestore
    case releasedLockAfterDCSRestore
    /// The DCS was restored from a backup, and this member is waiting for the previous leader's lease to expire. `left`
    /// is the remaining wait.
    case waitingForOldLeaseAfterDCSRestore(MemberName, left: Duration)
    /// After a DCS restore, this member might lack acknowledged commits. Too few of the listed members have responded
    /// with an LSN that rules this out.
    case mightLackCommitsAfterDCSRestore([MemberName])

    // Switchover and failover
    case awaitingScheduledSwitchover(ScheduledTime)
    case demotingOnRequest(FailoverRequest)
    case failoverRequestNamesOtherLeader(FailoverRequest)
    case failoverRequestTargetsSelf(FailoverRequest)
    case failoverRequestNeedsCandidate(FailoverRequest)
    case failoverRequestStale(FailoverRequest)
    case noHealthyCandidate(FailoverRequest, [MemberName: PromotionObstacle])
    case failoverRequestFulfilled
    case preparingHandover(FailoverRequest)
    case leavingDisruptedPod(for: MemberName)
    /// This member is behind the last LSN of the leader that has stepped down for a switchover.
    case lacksWALInSwitchover(ByteCount)

    case cycleStepLimitExceeded

    private enum CodingKeys: String, CodingKey {
        case leading, primaryWithoutLockWhilePaused = "leadingWithoutKeyWhilePaused", agentConnectionRejected =
            "loginRefused", following,
            notStreaming, followingNobody
        case standbyLeading, standbyLeadingNotStreaming, followingStandbyLeader, followingOldStandbyLeader
        case becameStandbyLeaderByAcquiringLock = "standbyLeaderByAcquiring", becameStandbyLeaderWhileHoldingLock =
            "standbyLeaderByHolding", noLongerStandbyLeader, promotedAfterAcquiringLock = "promotedByAcquiring"
        case promotedWhileHoldingLock = "promotedByHolding", acquiredLockAsPrimary = "acquiredAsPrimary", renewedLock =
            "keepingTheKey", jobInProgress, startingAfterDemotion,
            recheckingAfterJobCancellation = "lookingAgain"
        case waitingToBecomePrimary, changingUpstream, resumingReplay, waitingForLeaderToPromote,
            waitingForNewLeaderAfterDemotion = "waitingForSuccessor"
        case comparingTimelines = "comparing", waitingForCheckpointBeforeRewind = "waitingForCheckpoint",
            divergenceUnknown,
            reinitializingDiverged, reinitializingMissingWAL = "reinitializingWithoutLog",
            reinitializingAfterFailedReplay, restartingAfterBackupReplay
        case copyingSlots, taggedNoFailover = "notAllowedToLead", watchdogUnusable = "withoutWatchdog",
            releasedLockWatchdogUnusable = "releasedWithoutWatchdog", olderTimeline, tooFarBehind
        case primaryStillAlive, peerIsAhead, peerHasPriority, peerIsInPreferredSite, notPromotingInMaintenanceMode =
            "notHealthiestWhilePaused", backingOffAfterFailedPromotion =
            "backingOff", healthiestInLeaderRace = "healthiest", lostRace, formerLeaderRunsWithoutAgent, planUnreadable
        case peerHasLessToReplay, formerLeaderIsRecovering, registeringNewDatabase, confirmingFormerLeaderIsDown
        case primaryMightBeServing, replayingBeforeTakeover
        case resettingKeysOfFormerRole, couldNotCommitAfterTakeover, awaitingOnlyStandby, examiningStoppedPrimary,
            awaitingFormerPrimary
        case lockAcquisitionOutcomeUnknown = "raceUndecided", yieldingToCandidate = "yieldingTo", notSynchronous,
            raceBackoff, notInFailsafeMap, mayHaveFailsafePromise =
            "mayHavePromised", boundByFailsafePromise = "promisedToWait"
        case tooFewVotes, leaderUnreachable = "leaderMissed", leaderReachableByOtherMember = "leaderHeard", sealed,
            disconnectingFromFormerLeader = "leavesFormerLeader", tooFewSealedStandbys = "tooFewSeals",
            yieldingTakeover = "leavesTakeover"
        case takingOverWithEnoughSealedStandbys = "enoughSeals", takingOverAsMostAdvancedReplica =
            "mostAdvancedSuccessor", alreadyLeaderInSyncKey =
            "leadsInSync", promotedInSealedFailover = "promotedBySeals", demotingBecauseUnreachable =
            "unheard", demotingBecauseReplaced = "replaced", demotedWithoutLock = "demotedWithoutKey"
        case demotedByLosingRace, demotedAfterFailedLockRenewal = "demotedByFailedUpdate", demotedNotHealthiest,
            demotedBecauseTaggedNoFailover = "demotedNotAllowed", demotedWithoutWatchdog
        case demotedDCSUnreachable = "demotedStoreGone", cannotBePrimaryInStandbyCluster = "cannotBePrimary",
            notPromotingAfterFailedLockRenewal = "notPromotingFailedUpdate", leaderKeyGone,
            stayingPrimaryAfterFailedRenewalWhilePaused = "continuingWhilePaused"
        case lockLostBeforePromotion = "promotionLost", lockLostDuringJob = "jobLost", dcsUnreachable = "storeSilent",
            dcsUnreachableLeaseValid = "storeSilentLeaseValid", continuingInFailsafe, failsafeNotAccepted
        case releasedLockBecauseNotPrimary = "releasedNotPrimary", startingPrimary, startingReadOnlyWithLock =
            "startingWithKey", startingAsReplica = "startingAsSecondary",
            startingAsStandbyLeader
        case followingRemoteMember, startingReadOnlyWithoutDCS = "startedReadOnly", releasedLockAfterFailedStart =
            "releasedAfterFailedStart", startFailed, stoppedToFailOver
        case stoppedAfterStartTimeout = "stoppedStartTimeout", promotionStalled = "promotionStandsStill",
            restartingToDiscardPromotionRequest = "inheritedPromotion", primarySuspendedTooLong = "suspendedTooLong",
            stoppedAfterLockLostDuringStart = "stoppedStartLostKey"
        case promotionCancelledForFailover
        case stillStarting, startTimedOutWithoutFailoverCandidate = "startTimeoutNoFailover", starting,
            notRunningWhilePaused, releasedLockBecauseNotRunning = "releasedNotRunning"
        case serverUnresponsive = "serverDoesNotAnswer", stoppedUnresponsivePrimary = "stoppedUnresponsive", rewinding,
            rewindFailed, needsReinit =
            "needsCopy", rewindPostponed
        case bootstrapping, bootstrappingStandbyLeader, lostInitializeRace, initializeKeyOutcomeUnknown =
            "initializeUnknown"
        case waitingForLeaderToBootstrap, waitingForStandbyLeaderToBootstrap, cloning, cloneFailed,
            dataDirectoryEmptyWhilePaused = "emptyWhilePaused"
        case releasedLockDataDirectoryEmpty = "releasedEmptyDirectory", releasedLockDataDirectoryInaccessible =
            "releasedInaccessibleDirectory", releasedLockSystemIdentifierUnreadable = "releasedUnreadableDirectory",
            dataDirectoryVanished = "directoryVanished"
        case dataDirectoryInaccessible = "directoryInaccessible", systemIdentifierUnreadable = "directoryUnreadable",
            initializedCluster, bootstrapFailed, finishingBootstrap
        case foreignSystemIdentifier, releasedLockOnSystemIdentifierMismatch = "releasedForeignIdentifier",
            systemIdentifierChangedWhilePaused = "foreignWhilePaused", replicaWithoutInitializeKey =
            "replicaWithoutCluster", memberNameIsTaken = "nameIsTaken"
        case writingInitializeKey = "writingInitialize", upgrading, dataPredatesMajorUpgrade = "hasOldDatabase",
            cloningUpgradedLeader =
            "copyingUpgraded", writingMissingDynamicConfiguration = "restoringConfiguration", recordingTimelineHistory =
            "recordingHistory"
        case switchingToRestoredData, dataPredatesRestore, cloningRestoredLeader, hasOnlyRestoredCopy
        case lockHeldByOtherAgent, releasedUnverifiedLock, sameNamedAgentIsFailsafePrimary = "otherAgentInFailsafe",
            waitingForPrimaryInEmptyDCS = "waitingInEmptyDCS", reclaimingLockAfterDCSRestore = "reclaimingLock"
        case rewritingKeysAfterDCSRestore = "repairingRestoredKeys", releasedLockAfterDCSRestore =
            "releasedRestoredLock", waitingForOldLeaseAfterDCSRestore = "waitingAfterRestore",
            mightLackCommitsAfterDCSRestore = "unconfirmedAfterRestore", awaitingScheduledSwitchover =
            "awaitingSchedule"
        case demotingOnRequest, failoverRequestNamesOtherLeader = "requestNotForUs", failoverRequestTargetsSelf =
            "requestToOurselves",
            failoverRequestNeedsCandidate = "requestNeedsCandidate", failoverRequestStale = "requestStale"
        case noHealthyCandidate, failoverRequestFulfilled = "requestFulfilled", cycleStepLimitExceeded = "tooManySteps"
        case lacksWALInSwitchover, unconfirmedClone, preparingHandover, unfinishedRebuild, behindSource
        case peerIsInUnaffectedPod, leavingDisruptedPod, formerLeaderHasReturned, cannotBePromoted
    }
    private enum LeavingDisruptedPodCodingKeys: String, CodingKey { case `for` }
    private enum AgentConnectionRejectedCodingKeys: String, CodingKey { case leader, _1 }
    private enum FollowingCodingKeys: String, CodingKey { case leader }
    private enum NotStreamingCodingKeys: String, CodingKey { case leader, _1 }
    private enum RenewedLockCodingKeys: String, CodingKey { case during }
    private enum ComparingTimelinesCodingKeys: String, CodingKey { case with }
    private enum OlderTimelineCodingKeys: String, CodingKey { case own, recorded }
    private enum PeerHasPriorityCodingKeys: String, CodingKey { case _0, theirs, ours }
    private enum RaceBackoffCodingKeys: String, CodingKey { case left }
    private enum TooFewVotesCodingKeys: String, CodingKey { case _0, quorum }
    private enum LeaderReachableByOtherMemberCodingKeys: String, CodingKey { case _0, by }
    private enum SealedCodingKeys: String, CodingKey { case against }
    private enum TooFewSealedStandbysCodingKeys: String, CodingKey { case _0, needed }
    private enum YieldingTakeoverCodingKeys: String, CodingKey { case to }
    private enum TakingOverWithEnoughSealedStandbysCodingKeys: String, CodingKey { case _0, needed }
    private enum DemotingBecauseUnreachableCodingKeys: String, CodingKey { case by }
    private enum DemotingBecauseReplacedCodingKeys: String, CodingKey { case by }
    private enum CannotBePrimaryInStandbyClusterCodingKeys: String, CodingKey { case holdsKey }
    private enum DcsUnreachableLeaseValidCodingKeys: String, CodingKey { case left, _1 }
    private enum FailsafeNotAcceptedCodingKeys: String, CodingKey { case left, _1 }
    private enum StillStartingCodingKeys: String, CodingKey { case left }
    private enum ForeignSystemIdentifierCodingKeys: String, CodingKey { case own, cluster }
    private enum SystemIdentifierChangedWhilePausedCodingKeys: String, CodingKey { case own, cluster }
    private enum UpgradingCodingKeys: String, CodingKey { case to }
    private enum WaitingForPrimaryInEmptyDCSCodingKeys: String, CodingKey { case left }
    private enum WaitingForOldLeaseAfterDCSRestoreCodingKeys: String, CodingKey { case _0, left }
}

extension Reason {
    /// Whether the reason is logged as a warning, so that operators see it without reading the regular log lines.
    package var isWarning: Bool {
        switch self {
        case .agentConnectionRejected, .notStreaming, .standbyLeadingNotStreaming, .reinitializingMissingWAL,
            .reinitializingDiverged, .needsReinit, .reinitializingAfterFailedReplay,
            .rewindFailed, .cloneFailed, .bootstrapFailed, .startFailed:
            true
        case .demotedWithoutLock, .demotedByLosingRace, .demotedAfterFailedLockRenewal, .demotedNotHealthiest,
            .demotedBecauseTaggedNoFailover, .demotedDCSUnreachable, .demotedWithoutWatchdog, .watchdogUnusable,
            .releasedLockWatchdogUnusable, .cannotBePrimaryInStandbyCluster, .leaderKeyGone, .lockLostBeforePromotion,
            .lockLostDuringJob:
            true
        case .lockHeldByOtherAgent, .releasedUnverifiedLock, .reclaimingLockAfterDCSRestore,
            .rewritingKeysAfterDCSRestore,
            .releasedLockAfterDCSRestore, .waitingForOldLeaseAfterDCSRestore, .mightLackCommitsAfterDCSRestore,
            .sameNamedAgentIsFailsafePrimary,
            .waitingForPrimaryInEmptyDCS, .unconfirmedClone, .unfinishedRebuild, .behindSource:
            true
        case .dcsUnreachable, .dcsUnreachableLeaseValid, .continuingInFailsafe, .failsafeNotAccepted: true
        case .leaderUnreachable, .leaderReachableByOtherMember, .sealed, .tooFewSealedStandbys,
            .takingOverWithEnoughSealedStandbys, .yieldingTakeover,
            .demotingBecauseUnreachable,
            .demotingBecauseReplaced,
            .takingOverAsMostAdvancedReplica:
            true
        case .stoppedToFailOver, .stoppedAfterStartTimeout, .promotionStalled, .stoppedAfterLockLostDuringStart,
            .stoppedUnresponsivePrimary, .restartingToDiscardPromotionRequest, .primarySuspendedTooLong,
            .serverUnresponsive, .releasedLockAfterFailedStart, .promotionCancelledForFailover:
            true
        case .dataDirectoryVanished, .dataDirectoryInaccessible, .systemIdentifierUnreadable,
            .releasedLockDataDirectoryEmpty,
            .releasedLockDataDirectoryInaccessible, .releasedLockSystemIdentifierUnreadable,
            .releasedLockOnSystemIdentifierMismatch:
            true
        default: false
        }
    }

    /// Returns the reason for releasing the leader lock when the data directory is unusable.
    static func releasedLockWithoutData(_ directory: DataDirectoryState) -> Reason {
        switch directory {
        case .inaccessible: .releasedLockDataDirectoryInaccessible
        case .systemIdentifierUnreadable: .releasedLockSystemIdentifierUnreadable
        case .empty, .initialized: .releasedLockDataDirectoryEmpty
        }
    }
}
