// A snapshot of this member's state, which is the only input of the health checks.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

/// The state of this member as the REST API reports it. The agent publishes a snapshot after every observation and
/// every HA cycle. The snapshot includes when the next cycle is due, so that health checks fail automatically if the HA
/// loop hangs.
package struct StatusSnapshot: Sendable, Hashable {
    package var name: MemberName
    package var scope: String
    /// The compatible Patroni version, for `patroni.version` and metrics.
    package var patroniVersion: String
    /// The version of patroni-swift.
    package var programVersion: ProgramVersion?

    // MARK: PostgreSQL

    /// The server state according to the agent.
    package var state: MemberState
    /// When ``state`` or ``role`` last changed, or when this member acquired or lost the leader lock as a replica.
    package var stateChangedAt: Moment?
    package var job: Job?
    /// The role according to the agent. A SQL query result takes precedence (API-055, API-068).
    package var role: MemberRole
    /// The last observed server status.
    package var server: ServerStatus
    /// When ``server`` was observed.
    package var serverObservedAt: Moment
    /// The last timeline that this member has in common with the cluster. It is set only if this member's timeline has
    /// the cluster's current ID but was created by a different promotion.
    package var lastTimelineSharedWithCluster: Timeline?
    /// Whether the server is known to have WAL that is not part of the primary's history.
    package var hasDiverged = false
    package var walSenders: [WalSender]
    package var systemIdentifier: SystemIdentifier?
    package var pendingRestartReason: JSONObject?
    /// Why a slot that this member should have is missing or unusable, by slot name.
    package var slotProblems: [String: SlotProblem] = [:]
    package var backupReplay: BackupReplayStatus?
    package var scheduledRestart: ScheduledRestart?
    package var diagnosticConditions = ServerDiagnosticConditions()

    // MARK: Cluster

    /// The last cluster state from the DCS, or nil if there is none or the DCS is unreachable (API-046).
    package var cluster: Cluster?
    package var settings: ClusterSettings
    /// When the DCS last responded, in seconds since 1970 (API-081).
    package var dcsLastSeen: Int64
    /// Why the last update of this member's keys failed.
    package var dcsWriteError: String?
    /// The last known `failsafe` map, or nil if the key holds no map (API-064).
    package var failsafeMembers: [MemberName: String]?
    /// The time until which failsafe mode is active on this member, either as the primary or as a member that has
    /// accepted the primary's failsafe request (API-080).
    package var failsafeActiveUntil: Moment?
    /// The leader whose failsafe request this member last accepted.
    package var failsafeLeader: MemberName?

    // MARK: Member

    /// The effective tags, as published.
    package var tags: Tags
    package var site: Site?
    /// When this member's leadership expires, which is `ttl` after the start of the last successful renewal (API-052).
    package var leadershipExpiresAt: Moment?
    /// The latest time at which the next HA cycle is due (API-056).
    package var nextCycleDueAt: Moment
    package var hasWatchdogFailed: Bool
    /// The number of queued log records. It is reported if there are more than two (API-088).
    package var logQueueSize: Int
    package var logRecordsLost: Int
    package var sealedFailoverCounts = SealedFailoverCounts()
    /// On a Citus coordinator, the members of the other groups (API-027).
    package var otherCitusGroupMembers: [Member] = []
    /// The transactions that were lost when this member's data was last discarded.
    package var lastDivergedWAL: DivergedWAL?
    /// Set if another agent has recently used this member's name.
    package var duplicateMemberNameWarning: String?
    /// The last cluster state that had a leader, regardless of its age.
    package var lastClusterWithLeader: Cluster?
    package var virtualIP: VirtualIPSettings?
    /// `postgresql.pooler_config`.
    package var poolerFile: FilePath?
    /// Whether `/sync` lists this member for data that has been replaced since.
    package var isUnconfirmedClone = false
    /// Whether the primary is suspended until this member has a lease again. A query would then delay the response for
    /// which the other members are waiting.
    package var isServerSuspended = false
    /// Whether the primary is suspended for any reason, so that a load balancer must not send it clients.
    package var areWritesSuspended = false
    /// See ``PeerResponse/isRecoveringAsLeader``.
    package var isRecoveringAsLeader = false
    /// See ``PeerResponse/hasFailedPromotion``.
    package var hasFailedPromotion = false
    /// The `/sync` value from before a DCS restore, until a leader has rewritten the key.
    package var syncBeforeDCSRestore: SyncState?
    package var replacedData: ReplacedData?
    package var lastCancelledSwitchover: CancelledSwitchover?

    /// Sealed failover counters since the agent started.
    package struct SealedFailoverCounts: Sendable, Hashable {
        /// The number of times that this member took over from an unreachable leader.
        package var takeovers: Int64 = 0
        /// The number of times that PostgreSQL was suspended because the DCS was unreachable and too few standbys
        /// responded.
        package var suspensions: Int64 = 0
        package init() {}
    }

    package init(
        name: MemberName, scope: String, patroniVersion: String, state: MemberState = .stopped,
        role: MemberRole = .uninitialized, server: ServerStatus = .stopped, serverObservedAt: Moment,
        lastTimelineSharedWithCluster: Timeline? = nil, walSenders: [WalSender] = [],
        systemIdentifier: SystemIdentifier? = nil,
        pendingRestartReason: JSONObject? = nil, scheduledRestart: ScheduledRestart? = nil, cluster: Cluster? = nil,
        settings: ClusterSettings = ClusterSettings(), dcsLastSeen: Int64 = 0,
        failsafeMembers: [MemberName: String]? = [:], failsafeActiveUntil: Moment? = nil, tags: Tags = Tags(),
        leadershipExpiresAt: Moment? = nil, nextCycleDueAt: Moment, hasWatchdogFailed: Bool = false,
        logQueueSize: Int = 0,
        logRecordsLost: Int = 0
    ) {
        self.name = name
        self.scope = scope
        self.patroniVersion = patroniVersion
        self.state = state
        self.role = role
        self.server = server
        self.serverObservedAt = serverObservedAt
        self.lastTimelineSharedWithCluster = lastTimelineSharedWithCluster
        self.walSenders = walSenders
        self.systemIdentifier = systemIdentifier
        self.pendingRestartReason = pendingRestartReason
        self.scheduledRestart = scheduledRestart
        self.cluster = cluster
        self.settings = settings
        self.dcsLastSeen = dcsLastSeen
        self.failsafeMembers = failsafeMembers
        self.failsafeActiveUntil = failsafeActiveUntil
        self.tags = tags
        self.leadershipExpiresAt = leadershipExpiresAt
        self.nextCycleDueAt = nextCycleDueAt
        self.hasWatchdogFailed = hasWatchdogFailed
        self.logQueueSize = logQueueSize
        self.logRecordsLost = logRecordsLost
    }

    package func isFailsafeActive(at now: Moment) -> Bool { failsafeActiveUntil.map { now < $0 } ?? false }
    package func isLeader(at now: Moment) -> Bool { leadershipExpiresAt.map { now < $0 } ?? false }

    /// Whether the HA loop is still running. A delay of up to `ttl` is tolerated, because an unreachable DCS can cause
    /// one. The snapshot of a stuck loop must not be trusted.
    package func isHALoopRunning(at now: Moment) -> Bool { now < nextCycleDueAt + settings.ttl }
}

/// A switchover that this leader has cancelled because it could have lost commits.
package struct CancelledSwitchover: Sendable, Hashable {
    package var reason: String
    package var mightLoseCommits: Bool
    package var at: Moment

    package init(reason: String, mightLoseCommits: Bool = true, at: Moment) {
        self.reason = reason
        self.mightLoseCommits = mightLoseCommits
        self.at = at
    }

    /// A clause that follows "because".
    package var explanation: String { mightLoseCommits ? "it could lose commits: \(reason)" : reason }
}

/// Holds the latest status snapshot. The agent writes it and the REST API reads it, without waiting for each other.
package final class StatusHolder: Sendable {
    private struct VersionedSnapshot {
        var snapshot: StatusSnapshot
        var generation = 0
        var nextPublication: PendingValue<Void>?
    }

    private let state: Mutex<VersionedSnapshot>
    /// The REST API that serves these snapshots. It is attached after initialization, because the REST API can only be
    /// created after the agent.
    private let service = Mutex<(any ReconfigurableRESTAPI)?>(nil)

    private let onPublish: @Sendable (StatusSnapshot) -> Void

    /// `onPublish` receives every later snapshot. It runs on the HA loop and must not block.
    package init(_ first: StatusSnapshot, onPublish: @escaping @Sendable (StatusSnapshot) -> Void = { _ in }) {
        state = Mutex(VersionedSnapshot(snapshot: first))
        self.onPublish = onPublish
    }

    package var current: StatusSnapshot { state.withLock { $0.snapshot } }
    /// Incremented on every change, so that responses built from a snapshot can be cached until the next one.
    package var generation: Int { state.withLock { $0.generation } }

    package func attach(_ service: any ReconfigurableRESTAPI) { self.service.withLock { $0 = service } }

    /// Passes changed settings to the REST API. Returns an error message if the REST API could not apply them and keeps
    /// its old settings.
    package func reconfigure(_ settings: RestAPISettings) async -> String? {
        let service = service.withLock { $0 }
        return await service?.reconfigure(settings)
    }

    package func publish(_ snapshot: StatusSnapshot) {
        let waiters = state.withLock { state in
            state.snapshot = snapshot
            state.generation += 1
            return state.nextPublication.take()
        }
        onPublish(snapshot)
        waiters?.resolve(())
    }

    /// Returns when a snapshot satisfies `condition`, or at the deadline.
    package func wait(by deadline: Moment, time: any TimeSource, until condition: (StatusSnapshot) -> Bool) async {
        while true {
            let (snapshot, next) = state.withLock { state in
                let next = state.nextPublication ?? PendingValue()
                state.nextPublication = next
                return (state.snapshot, next)
            }
            if condition(snapshot) { return }
            guard await next.value(by: deadline, time: time) != nil else { return }
        }
    }

    /// Records that an HA cycle has started, so that the loop counts as running even while this cycle waits for the
    /// DCS.
    package func setNextCycleDeadline(_ moment: Moment) {
        state.withLock { state in
            state.snapshot.nextCycleDueAt = moment
            state.generation += 1
        }
    }
}
