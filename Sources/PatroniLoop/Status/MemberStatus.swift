// Derives the state and the role that this member reports in its member key and through the REST API.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPorts

final class MemberStatus {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private var isShutdownInProgress = false

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }

    var job: Job? { jobs.current?.job }

    /// Call this when the exiting agent is waiting for PostgreSQL to stop.
    func recordShutdownInProgress() { isShutdownInProgress = true }

    var state: MemberState {
        switch jobs.current?.job {
        case .bootstrap: bootstrapState
        case .clone, .reinitialize, .reinitializeFromLeader, .bootstrapStandbyLeader: .creatingReplica
        case .restart, .copySlots, .majorUpgrade, .restore, .activateRestoredData: .restarting
        case .demote: .stopping
        case .start: .starting
        case nil, .promote, .prepareHandover, .checkDivergence, .rewind, .follow: serverState
        }
    }

    var role: MemberRole {
        if jobs.isPromoting, jobs.current?.isIrreversible == true { return .promoted }
        if case .empty = postgres.latest.directory, postgres.status == .stopped { return .uninitialized }
        return ruleState.role
    }

    /// The server's status as reported to other members. If `sharedTimeline` is set, it replaces the server's own
    /// timeline.
    var serverStatus: ServerStatus { postgres.status.reporting(sharedTimeline: sharedTimeline) }

    /// The last timeline that this member shares with the cluster. It is nil unless two different promotions have given
    /// this member and the cluster the same timeline ID.
    var sharedTimeline: Timeline? {
        if cluster.current?.leader?.name == me { return nil }
        return ruleState.current.conflictingHistoryRow(
            in: cluster.current, me: me, ownHistoryRow: postgres.latest.timelineOrigin)?.timeline
    }

    /// Whether this member's LSNs should be included in the member key. They are omitted while the server is being
    /// stopped or cloned, because they are meaningless then (HA-400, DCS-022).
    var hasMeaningfulLSNs: Bool {
        switch jobs.current?.job {
        case nil, .promote, .follow, .checkDivergence: true
        default: false
        }
    }

    private var isCustomBootstrap: Bool { config.local.bootstrap?.usesCustomMethod == true }

    /// The member state to report during a bootstrap. A custom bootstrap method, such as a restore from a backup, has
    /// states of its own (HA-059, HA-061).
    private var bootstrapState: MemberState {
        guard isCustomBootstrap else { return .initializing }
        return postgres.status == .stopped ? .runningCustomBootstrap : .startingAfterCustomBootstrap
    }

    private var serverState: MemberState {
        if isShutdownInProgress, postgres.status != .stopped { return .stopping }
        switch postgres.status {
        // Health checks and rolling restarts must not count a replica that accepts no connections.
        case .running(let server) where server.loginRefusal?.isAwaitingSnapshot == true: return .starting
        case .running, .unresponsive: return .running
        case .starting: return .starting
        case .stopped:
            // A failed bootstrap has its own states (HA-048).
            if case .failed = ruleState.current.bootstrap {
                return isCustomBootstrap ? .customBootstrapFailed : .initdbFailed
            }
            // In maintenance mode an operator might have stopped the server deliberately, which must not raise an alert.
            if settings.isPaused { return .stopped }
            if ruleState.current.startFailure != nil { return .startFailed }
            return ruleState.current.crashedAt == nil ? .stopped : .crashed
        }
    }
}
