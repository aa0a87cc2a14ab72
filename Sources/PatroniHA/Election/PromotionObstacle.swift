// The reasons why a member is not promoted, shared by switchovers, leader races, logs and `GET /why`.

import PatroniClusterModel
import PatroniSupport

/// A reason why a member cannot become the leader (HA-111, HA-112).
package enum PromotionObstacle: Sendable, Hashable, Codable, CustomStringConvertible {
    case unreachable
    case taggedNoFailover
    case watchdogUnusable
    case notRunning
    case starting
    case withoutData
    /// The member is more than `maximum_lag_on_failover` behind the last LSN that a leader reported.
    case tooFarBehind(ByteCount)
    /// A reachable member has more WAL.
    case behindOtherMember(MemberName, ByteCount)
    case olderTimeline(Timeline)
    case unknownTimeline
    /// The member's timeline has the same ID as the timeline recorded in the DCS, but was created by a different
    /// promotion.
    case conflictingTimeline(Timeline)
    case notSynchronous
    case tooFewVotes(Int, needed: Int)
    case lowerPriority(than: MemberName, theirs: Int, ours: Int)
    /// An equally advanced member is in this site.
    case outsidePreferredSite(Site)
    /// In maintenance mode no member is promoted.
    case maintenanceMode
    /// An operator chose another member.
    case otherCandidateRequested(MemberName)
    /// Another member still accepts writes without holding the leader lock.
    case otherMemberStillPrimary(MemberName)
    /// The member accepts writes but does not hold the leader lock.
    case primaryWithoutLock
    /// The member's own promotion has just failed.
    case backingOffAfterFailedPromotion
    /// The member is waiting out `primary_race_backoff`, because it received WAL recently and the leader might still be
    /// running.
    case raceBackoff(left: Duration)
    case notInFailsafeMap
    /// This member has given, or might have given, a failsafe promise to the listed members. The promise forbids a
    /// takeover while they run as primary without the DCS.
    case boundByFailsafePromise([MemberName])
    /// The outcome of the member's request for the leader lock is unknown.
    case lockOutcomeUnknown
    /// Another member acquired the leader lock first.
    case lostRace
    case busyWithJob(String)
    /// The member has not been queried yet.
    case notQueried
    /// Any other reason, as described by the member.
    case other(String)

    private enum CodingKeys: String, CodingKey {
        case unreachable, taggedNoFailover = "notAllowed", watchdogUnusable = "watchdog", notRunning, starting,
            withoutData, tooFarBehind, behindOtherMember = "behind", olderTimeline
        case unknownTimeline, conflictingTimeline = "otherTimeline", notSynchronous, tooFewVotes, lowerPriority,
            maintenanceMode = "paused",
            otherCandidateRequested = "notChosen"
        case otherMemberStillPrimary = "primaryElsewhere", primaryWithoutLock = "primaryWithoutKey",
            backingOffAfterFailedPromotion = "backingOff", raceBackoff = "settlingDown",
            notInFailsafeMap, boundByFailsafePromise = "promised", lockOutcomeUnknown = "undecided"
        case lostRace, busyWithJob = "busy", notQueried = "notAsked", other, outsidePreferredSite
    }
    private enum TooFewVotesCodingKeys: String, CodingKey { case _0, needed }
    private enum LowerPriorityCodingKeys: String, CodingKey { case than, theirs, ours }
    private enum RaceBackoffCodingKeys: String, CodingKey { case left }

    static let withoutDCS = PromotionObstacle.other("has not reached the DCS since its agent started")

    /// Creates the obstacle of a member that reports no LSN. Its state can also explain why it did not respond.
    init(server: PeerServer, state: MemberState?) {
        self =
            switch state {
            case .starting, .restarting, .startingAfterCustomBootstrap: .starting
            case .initializing, .creatingReplica, .runningCustomBootstrap: .withoutData
            case .stopped, .crashed, .startFailed, .restartFailed, .stopFailed, .stopping: .notRunning
            case .running, .initdbFailed, .customBootstrapFailed, nil:
                server == .unreachable ? .unreachable : .notRunning
            }
    }

    static func unreadablePlan(in key: String) -> PromotionObstacle {
        .other("is not promoted because the DCS key \"\(key)\" does not contain a valid plan")
    }

    package var description: String {
        switch self {
        case .unreachable: "is not responding"
        case .taggedNoFailover: "is tagged nofailover"
        case .watchdogUnusable: "has no working watchdog"
        case .notRunning: "is not running PostgreSQL"
        case .starting: "is still starting PostgreSQL"
        case .withoutData: "has an empty data directory"
        case .tooFarBehind(let lag):
            "has a replication lag of \(lag.humanReadable), which exceeds maximum_lag_on_failover"
        case .behindOtherMember(let other, let lag): "is \(lag.humanReadable) behind \(other)"
        case .olderTimeline(let timeline): "is on outdated timeline \(timeline)"
        case .unknownTimeline: "is on an unknown timeline"
        case .conflictingTimeline(let timeline):
            "is on a different timeline than the cluster, although both timelines have ID \(timeline)"
        case .notSynchronous: "is not a synchronous standby"
        case .tooFewVotes(let votes, let needed):
            """
            might lack acknowledged commits (quorum standbys confirmed to be at or behind its LSN: \(votes), required: \
            \(needed))
            """
        case .lowerPriority(let other, let theirs, let ours):
            "has a lower failover priority (\(ours)) than \(other) (\(theirs))"
        case .outsidePreferredSite(let site): "is not in the preferred site \(site)"
        case .maintenanceMode: "is not promoted because the cluster is in maintenance mode"
        case .otherCandidateRequested(let other): "is waiting for the requested candidate \(other)"
        case .otherMemberStillPrimary(let other): "is waiting because \(other) is still running as a primary"
        case .primaryWithoutLock: "is running as a primary without the leader lock"
        case .backingOffAfterFailedPromotion: "is backing off after a failed promotion"
        case .raceBackoff(let left):
            """
            received WAL recently and is waiting \(left.wholeSeconds) s for the leader to return \
            (primary_race_backoff)
            """
        case .notInFailsafeMap:
            "is not listed in the /failsafe key (if all listed members are lost, set failsafe_mode=false, which can lose commits)"
        case .boundByFailsafePromise(let others):
            """
            is waiting because \(others.map(\.text).joined(separator: " or ")) might still be the primary in \
            failsafe mode
            """
        case .lockOutcomeUnknown: "requested the leader lock, but the DCS has not confirmed the result"
        case .lostRace: "lost the race for the leader lock to another member"
        case .busyWithJob(let task): "is busy: \(task)"
        case .notQueried: "has an unknown status (this agent has not queried it)"
        case .other(let text): text
        }
    }

    /// The machine-readable name of the obstacle.
    package var code: String {
        switch self {
        case .unreachable: "unreachable"
        case .taggedNoFailover: "nofailover"
        case .watchdogUnusable: "watchdog"
        case .notRunning: "not_running"
        case .starting: "starting"
        case .withoutData: "no_data"
        case .tooFarBehind: "too_far_behind"
        case .behindOtherMember: "behind"
        case .olderTimeline: "older_timeline"
        case .unknownTimeline: "unknown_timeline"
        case .conflictingTimeline: "other_timeline"
        case .notSynchronous: "not_synchronous"
        case .tooFewVotes: "too_few_votes"
        case .lowerPriority: "lower_priority"
        case .outsidePreferredSite: "other_site"
        case .maintenanceMode: "paused"
        case .otherCandidateRequested: "not_chosen"
        case .otherMemberStillPrimary: "primary_elsewhere"
        case .primaryWithoutLock: "primary_without_key"
        case .backingOffAfterFailedPromotion: "backing_off"
        case .raceBackoff: "settling_down"
        case .notInFailsafeMap: "not_in_failsafe"
        case .boundByFailsafePromise: "promised"
        case .lockOutcomeUnknown: "undecided"
        case .lostRace: "lost_race"
        case .busyWithJob: "busy"
        case .notQueried: "not_asked"
        case .other: "other"
        }
    }
}

extension Reason {
    /// Returns why this member was not promoted, given the reason that ended an HA cycle in a leaderless cluster.
    /// Returns nil if that reason does not prevent promotion.
    package func promotionObstacle(in situation: Situation) -> PromotionObstacle? {
        promotionObstacle(of: situation.me, in: situation.election)
    }

    /// Returns this reason as the obstacle of a candidate, or nil if it does not prevent a promotion.
    func promotionObstacle(of name: MemberName, in election: Election) -> PromotionObstacle? {
        let timelineObstacle = election[name]?.timeline.map(PromotionObstacle.olderTimeline) ?? .unknownTimeline
        return switch self {
        case .cannotBePromoted(let obstacle): obstacle
        case .taggedNoFailover, .demotedBecauseTaggedNoFailover: .taggedNoFailover
        case .watchdogUnusable, .releasedLockWatchdogUnusable, .demotedWithoutWatchdog: .watchdogUnusable
        case .olderTimeline(let own, let recorded) where own == recorded: .conflictingTimeline(recorded)
        case .olderTimeline(let own, _): own.map(PromotionObstacle.olderTimeline) ?? .unknownTimeline
        case .demotedNotHealthiest, .dataPredatesRestore: timelineObstacle
        case .tooFarBehind(let lag): .tooFarBehind(lag)
        case .lacksWALInSwitchover(let lag): .behindOtherMember(election.request?.leader ?? "the leader", lag)
        case .peerIsAhead(let peer):
            .behindOtherMember(peer, election[name]?.lsn.lag(behind: election[peer]?.lsn ?? .zero) ?? .zero)
        case .peerHasPriority(let peer, let theirs, let ours):
            .lowerPriority(than: peer, theirs: theirs, ours: ours)
        case .peerIsInUnaffectedPod(let peer):
            .other("leaves the election to \(peer), because its own pod is terminating or its node is not ready")
        case .formerLeaderHasReturned(let peer): .other("leaves the election to the former leader \(peer)")
        case .peerHasLessToReplay(let peer): .other("has more WAL to replay than \(peer)")
        case .confirmingFormerLeaderIsDown(let leader):
            .other("is waiting for retry_timeout to confirm that PostgreSQL on \(leader) is down")
        case .formerLeaderIsRecovering(let leader):
            .other(
                """
                is waiting for up to primary_start_timeout for the crash recovery of \(leader), which might have more \
                commits ("patronictl failover" ends the wait)
                """)
        case .awaitingFormerPrimary: .other("has just started, and is waiting briefly for the former primary")
        case .awaitingOnlyStandby(let member):
            .other(
                """
                is waiting a limited time for \(member), which might otherwise need a rewind or a reinit before it can \
                confirm commits ("patronictl failover" ends the wait)
                """)
        case .peerIsInPreferredSite(_, let site): .outsidePreferredSite(site)
        case .primaryStillAlive(let peer), .formerLeaderRunsWithoutAgent(let peer): .otherMemberStillPrimary(peer)
        case .notPromotingInMaintenanceMode, .dataDirectoryEmptyWhilePaused, .notRunningWhilePaused: .maintenanceMode
        case .primaryWithoutLockWhilePaused: .primaryWithoutLock
        case .backingOffAfterFailedPromotion: .backingOffAfterFailedPromotion
        case .raceBackoff(let left): .raceBackoff(left: left)
        case .notInFailsafeMap: .notInFailsafeMap
        case .mayHaveFailsafePromise(let others): .boundByFailsafePromise(others)
        case .boundByFailsafePromise(let leader): .boundByFailsafePromise([leader])
        case .yieldingToCandidate(let peer): .otherCandidateRequested(peer)
        case .planUnreadable(let key): .unreadablePlan(in: key)
        case .notSynchronous: .notSynchronous
        case .unconfirmedClone: .other("might lack acknowledged commits, because its data directory has been replaced")
        case .behindSource: .other("lacks WAL of the demoted source (set standby_cluster again to fetch it)")
        case .unfinishedRebuild: .other("lacks commits, because its rebuild from a backup is unfinished")
        case .tooFewVotes(let votes, let quorum): .tooFewVotes(votes, needed: quorum)
        case .sameNamedAgentIsFailsafePrimary, .waitingForPrimaryInEmptyDCS, .waitingForOldLeaseAfterDCSRestore,
            .mightLackCommitsAfterDCSRestore,
            .lockHeldByOtherAgent:
            .other("is not eligible: \(logLine(for: name))")
        case .waitingForNewLeaderAfterDemotion: .other("has just stepped down")
        case .lostRace: .lostRace
        case .lockAcquisitionOutcomeUnknown: .lockOutcomeUnknown
        case .waitingForLeaderToBootstrap, .cloneFailed, .releasedLockDataDirectoryEmpty: .withoutData
        case .starting, .stillStarting, .startingAfterDemotion, .startingPrimary, .startingAsReplica,
            .startingReadOnlyWithoutDCS:
            .starting
        case .startFailed: .notRunning
        case .jobInProgress(let job), .renewedLock(let job): .busyWithJob(job.name)
        case .acquiredLockAsPrimary, .promotedAfterAcquiringLock, .leading, .healthiestInLeaderRace: nil
        default: .other("reports: \(logLine(for: name))")
        }
    }
}
