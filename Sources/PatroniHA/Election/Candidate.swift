// One member as an election sees it.

import PatroniClusterModel
import PatroniSupport

/// A member's position, obstacle and preferences. This member's candidate is built from the status that it reports to its
/// peers, and then gets the facts that only its own agent has.
struct Candidate: Sendable, Hashable {
    let name: MemberName

    // MARK: Position

    var server: PeerServer
    var timeline: Timeline?
    var systemIdentifier: SystemIdentifier?
    var replayedLSN: LSN?
    /// Nil if the member has WAL to replay, and has not reported its last record.
    var lastRecord: LastWALRecord?
    var isReceivingWAL: Bool
    /// False for a voter that is about to disconnect from the former leader, and can confirm further commits until then.
    var hasFinalLSN = true
    /// Whether `/sync` lists the member for data that has been replaced since.
    var isUnconfirmedClone: Bool
    /// Whether the member is being rebuilt from a backup, and lacks WAL from before the rebuild.
    var isRebuilding: Bool
    /// Whether PostgreSQL is in recovery, and is expected to report an LSN afterwards.
    var isStarting: Bool

    // MARK: Eligibility

    /// Why the member cannot be promoted, regardless of its data.
    var obstacle: Reason?
    /// Whether the member's tags and its watchdog allow a promotion.
    var isPromotable: Bool
    var canBeSynchronous: Bool
    var replicatesFrom: MemberName?
    /// Whether the member is not streaming. If the leader is unreachable, this is the state before that.
    var wasDisconnected: Bool
    /// Whether the member held the leader lock last.
    var isFormerLeader = false
    /// Whether the former leader was rebooted or fenced, has returned in time, and has not been replaced. Its promotion is
    /// not a failover, so neither `nofailover` nor `maximum_lag_on_failover` applies.
    var isReturningLeader: Bool
    /// Whether the member last ran as a primary, and is allowed to do so again.
    var wasPromotablePrimary: Bool

    // MARK: Preferences

    var isInDisruptedPod: Bool
    var site: Site?
    var priority: Int
    /// Whether the member has published its seal in a sealed failover.
    var hasSealed = false

    // MARK: Facts that only the member's own agent has

    /// The timeline from which the member's timeline has branched.
    var parentTimeline: Timeline?
    /// Whether the timeline has the recorded ID, but comes from another promotion. Peers see the preceding ID instead.
    var hasConflictingTimeline = false
    /// Whether the data was replaced while the cluster had no leader, so that it might be an old backup.
    var wasRestoredWithoutLeader = false
    /// Whether the distance from the last leader's LSN is not replication lag, as after a point-in-time recovery.
    var isExemptFromLagLimit = false
    var isAwaitingSnapshot = false

    /// `isPastReconnection` is true once an agent that started without the DCS has had the time to reach it.
    init(_ status: PeerStatus, in cluster: Cluster, _ settings: ClusterSettings, isPastReconnection: Bool) {
        let (response, member) = (status.response, cluster.member(status.name))
        let tags = member?.tags ?? response?.tags ?? Tags()
        name = status.name
        server = status.server
        (timeline, systemIdentifier) = (response?.timeline, response?.systemIdentifier)
        replayedLSN = response?.replayedPosition
        lastRecord = response?.lastRecord
        if lastRecord == nil, let timeline, let replayedLSN, replayedLSN == server.position {
            lastRecord = LastWALRecord(timeline: timeline, end: replayedLSN)
        }
        isReceivingWAL = response?.isReceivingWAL == true && server.position != nil
        isUnconfirmedClone = response?.isUnconfirmedClone == true
        isRebuilding = member?.rebuild?.step == .replay
        let hasWatchdogFailed = response?.hasWatchdogFailed == true && !settings.isPaused
        isReturningLeader = response?.isRecoveringAsLeader == true && !isUnconfirmedClone && !hasWatchdogFailed
        canBeSynchronous = tags.canBeSynchronous && !tags.isArchiveOnly
        replicatesFrom = tags.replicateFrom
        let report = member?.sealedFailoverStatus
        wasDisconnected =
            report?.unreachableLeader == nil ? member?.replicationState != "streaming" : report?.wasDisconnected == true
        isPromotable = (tags.isEligibleForPromotion || isReturningLeader) && !hasWatchdogFailed
        // The member key outlasts an agent that is stalled by its recovery.
        isStarting = server.position == nil && (isReturningLeader || (response?.state ?? member?.state) == .starting)
        wasPromotablePrimary = isPromotable && [.primary, .demoted].contains(member?.role)
        isInDisruptedPod = member?.isPodDisrupted == true && cluster.members.lastToStop != name
        (site, priority) = (response?.site, tags.failoverPriority)

        let eligibility = PromotionEligibility(cluster, settings)
        obstacle =
            if server.position == nil {
                .cannotBePromoted(PromotionObstacle(server: server, state: response?.state ?? member?.state))
            } else if !tags.isEligibleForPromotion, !isReturningLeader {
                .taggedNoFailover
            } else if hasWatchdogFailed {
                .watchdogUnusable("the member reports a watchdog failure")
            } else if response?.hasFailedPromotion == true, cluster.failover?.isManualFailover(to: name) != true {
                .backingOffAfterFailedPromotion
            } else if response?.hasNeverReachedDCS == true, isPastReconnection {
                .cannotBePromoted(.withoutDCS)
            } else {
                eligibility.obstacleInDCS(for: name)
            }
    }

    var isReplica: Bool { if case .replica = server { true } else { false } }
    var lsn: LSN { server.position ?? .zero }

    /// The order of magnitude of the WAL to replay before a promotion, or nil if it is unknown. Backlogs below 16 MB are
    /// equal, because replaying them takes less time than waiting for another member.
    var backlog: Int? {
        replayedLSN.map { replayed in
            let segments = lsn < replayed ? 0 : (lsn.rawValue - replayed.rawValue) >> 24
            return UInt64.bitWidth - segments.leadingZeroBitCount
        }
    }
}
