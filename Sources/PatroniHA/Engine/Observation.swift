// A snapshot of the DCS, PostgreSQL and the settings. The agent collects the snapshot, and the rules have no other
// external input.

import PatroniClusterModel
import PatroniSupport

/// The state of the DCS, the server and the settings at the start of an HA cycle.
package struct Observation: Sendable, Hashable, Codable {
    package var now: Moment
    package var wallTime: WallTime
    package var me: MemberName
    package var tags: Tags
    package var site: Site?
    package var settings: ClusterSettings
    package var dcs: DCSView
    /// The cluster as last read from the DCS while it had a leader. It is kept because member keys can expire together
    /// with the leader lock, and the leader race must still include those members (HA-383).
    package var lastClusterWithLeader: Cluster?
    package var dataDirectory: DataDirectoryState
    package var server: ServerStatus
    /// The entry in the timeline history file that records the switch to the running server's current timeline. The
    /// value is nil on timeline 1 or if the file is unreadable.
    package var lastTimelineSwitch: TimelineHistory.Row?
    /// The running job, if any. At most one job runs at a time.
    package var job: RunningJob?
    package var lease: Lease
    /// This member has a `bootstrap` section and is allowed to create the cluster (CFG-122).
    package var mayBootstrap: Bool
    /// Whether a configured replica creation method can restore from a backup without a running member (HA-065).
    package var mayCloneWithoutLeader: Bool
    /// The permanent logical slots that this replica still has to copy from the primary (HA-273).
    package var missingLogicalSlots: [String]
    /// Why this replica has received no WAL from its upstream for some time, or nil if no cause is known.
    package var streamingObstacle: StreamingFailure?
    /// Why the backup from which this replica is being rebuilt cannot be replayed.
    package var backupReplayFailure: String?
    /// The leader's LSN at the start of that rebuild, until the replica has replayed it.
    package var backupReplayTarget: LSN?
    /// Whether the server has replayed that WAL, but still listens on the temporary port of the rebuild.
    package var needsRestartAfterBackupReplay: Bool?
    /// The member in `replicatefrom`, if it has stopped responding and is not streaming again yet.
    package var failedUpstream: MemberName?
    /// Why the required watchdog is unusable. It is nil if the watchdog works or is not required.
    package var watchdogProblem: String?
    /// The agent has received a request to exit.
    package var isAgentShuttingDown: Bool
    package var failsafe: FailsafeView
    package var sealedFailover = SealedFailoverView()
    /// Set while another agent uses, or might be using, this member's name.
    package var nameConflict: NameConflict?
    /// Set after the DCS was restored from a backup, until a leader has rewritten the restored keys.
    package var dcsRollback: DCSRollback?
    /// Whether the running postmaster has received a promotion request but has not yet been observed as a primary.
    package var hasPendingPromotionRequest: Bool?
    /// When the agent suspended PostgreSQL.
    package var postgresSuspendedSince: Moment?
    /// Whether `/sync` lists this member for data that has been replaced since, and so proves nothing about it.
    package var isUnconfirmedClone: Bool?
    /// Whether the data has been replaced, and no other member has been the leader since. It might be an old backup.
    package var wasRestoredWithoutLeader: Bool?
    /// Whether ``Job/prepareHandover(_:)`` has yet to run for the current switchover or failover request.
    package var needsHandoverPreparation: Bool?
    /// Whether that job has finished for the current request.
    package var isHandoverPrepared: Bool?
    /// See ``LastSeenDCSState/unfencedLeader``.
    package var savedUnfencedLeader: Member?
    /// Since when PostgreSQL has not responded to any query, including those between cycles.
    package var serverUnresponsiveSince: Moment?
    package var timelineContinuation: TimelineContinuation?
    /// See ``LeaderLease/extendedAt``.
    package var leaseExtendedAt: Moment?

    private enum CodingKeys: String, CodingKey {
        case now, wallTime, me, tags, site, settings, dcs = "store", lastClusterWithLeader, dataDirectory = "directory",
            server,
            lastTimelineSwitch = "ownBeginning", job
        case lease, mayBootstrap, mayCloneWithoutLeader, missingLogicalSlots = "missingSlots", streamingObstacle =
            "streamObstacle",
            watchdogProblem, isAgentShuttingDown = "isShuttingDown"
        case failsafe, sealedFailover = "sealing", nameConflict, dcsRollback = "rollback", hasPendingPromotionRequest =
            "hasPromotionRequest", postgresSuspendedSince = "suspendedSince", isUnconfirmedClone,
            needsHandoverPreparation, isHandoverPrepared, failedUpstream, savedUnfencedLeader, wasRestoredWithoutLeader
        case backupReplayFailure, backupReplayTarget, serverUnresponsiveSince, leaseExtendedAt, timelineContinuation
        case needsRestartAfterBackupReplay
    }

    package init(
        now: Moment, wallTime: WallTime, me: MemberName, tags: Tags = Tags(),
        settings: ClusterSettings = ClusterSettings(), dcs: DCSView, lastClusterWithLeader: Cluster? = nil,
        dataDirectory: DataDirectoryState, server: ServerStatus, lastTimelineSwitch: TimelineHistory.Row? = nil,
        job: RunningJob? = nil,
        lease: Lease = .none,
        mayBootstrap: Bool = true, mayCloneWithoutLeader: Bool = false, missingLogicalSlots: [String] = [],
        isAgentShuttingDown: Bool = false, failsafe: FailsafeView = FailsafeView()
    ) {
        self.now = now
        self.wallTime = wallTime
        self.me = me
        self.tags = tags
        self.settings = settings
        self.dcs = dcs
        self.lastClusterWithLeader = lastClusterWithLeader
        self.dataDirectory = dataDirectory
        self.server = server
        self.lastTimelineSwitch = lastTimelineSwitch
        self.job = job
        self.lease = lease
        self.mayBootstrap = mayBootstrap
        self.mayCloneWithoutLeader = mayCloneWithoutLeader
        self.missingLogicalSlots = missingLogicalSlots
        self.isAgentShuttingDown = isAgentShuttingDown
        self.failsafe = failsafe
    }
}

/// The result of reading the DCS in this HA cycle.
package enum DCSView: Sendable, Hashable, Codable {
    /// The cluster was read successfully. The case is indirect because an HA cycle copies its observation dozens of
    /// times, and a cluster is expensive to copy.
    indirect case cluster(Cluster)
    /// The DCS did not respond, so the current leader is unknown.
    case unreachable(DCSError)

    private enum CodingKeys: String, CodingKey { case cluster, unreachable = "silent" }
}

/// The time until which this member can assume that it holds the leader lock. The lease is measured from just before
/// the renewal request was sent, so it always expires before the lock expires in the DCS (HA-382).
package enum Lease: Sendable, Hashable, Codable {
    case none
    case held(until: Moment)

    private enum CodingKeys: String, CodingKey { case none, held }
    private enum HeldCodingKeys: String, CodingKey { case until }

    package func isValid(at now: Moment) -> Bool {
        if case .held(let until) = self { now < until } else { false }
    }
}

/// A job that is running concurrently with the HA loop.
package struct RunningJob: Sendable, Hashable, Codable {
    package var job: Job
    package var since: Moment
    /// Whether the job can no longer be undone, for example because PostgreSQL has already received the promotion
    /// request.
    package var isIrreversible: Bool

    private enum CodingKeys: String, CodingKey { case job, since, isIrreversible = "isPastReturn" }

    package init(job: Job, since: Moment, isIrreversible: Bool = false) {
        self.job = job
        self.since = since
        self.isIrreversible = isIrreversible
    }
}

/// The results of the queries and actions that the rules requested in this HA cycle.
package struct CycleFacts: Sendable, Hashable {
    /// The status that each other member reported.
    package var peers: [PeerStatus]?
    /// The queried members that can still reach the leader.
    package var membersReachingLeader: [MemberName]?
    /// Whether the running replica's recovery settings point to the desired upstream, or nil if they have not been
    /// checked in this cycle.
    package var upstream: RecoverySettingsStatus?
    /// Whether this member's unresponsive primary showed a sign of life in the check that precedes killing it.
    package var ownPrimaryLiveness: PrimaryLiveness?
    package var isFormerLeaderServerRunning: Bool?
    /// Whether each queried member's storage has completed a write. A member that cannot report it, such as one that runs
    /// Patroni, has no entry.
    package var storageOfPeers: [MemberName: Bool]?
    package var lockRenewal: LeaderLockOutcome?
    package var lockAcquisition: LeaderLockOutcome?
    /// The other members' responses to the failsafe request.
    package var failsafeResponses: FailsafeResponses?
    /// The outcome of the attempt to create the `initialize` key.
    package var initializeKeyCreation: WriteOutcome?
    /// The actions performed in this HA cycle, in order.
    package var performedActions: [Action] = []

    package init() {}
}

/// Whether the recovery settings of the running replica match the desired ones.
package enum RecoverySettingsStatus: String, Sendable, Hashable, Codable {
    case upToDate = "asWanted"
    /// A reload is enough to apply the desired settings.
    case needsReload
    case needsRestart
    /// A former primary has replayed its own WAL, and needs a restart before it replays any other.
    case endsIsolation

    var requiresRestart: Bool { self == .needsRestart || self == .endsIsolation }
}
