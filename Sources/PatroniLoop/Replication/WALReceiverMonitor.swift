// Wakes a stalled WAL receiver, and diagnoses the cause if the receiver remains stalled.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class WALReceiverMonitor {
    private var state = WALReceiverState()
    private var isWakingReceiver = false
    private var isDiagnosing = false
    private var isUnblockingReplay = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let wakeUp: WakeUpSignal
    private let replication: any ReplicationControl
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, ruleState: RuleStateHolder, jobs: JobStatus,
        wakeUp: WakeUpSignal, replication: any ReplicationControl, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.ruleState = ruleState
        self.jobs = jobs
        self.wakeUp = wakeUp
        self.replication = replication
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    var isStalled: Bool { state.stalledSince != nil }
    /// Why the upstream server sends no WAL, if that is known.
    var streamingObstacle: StreamingFailure? { state.streamingObstacle }

    func observe(_ status: ServerStatus) { state.observe(status, at: now) }
    func recordServerStart() { state.recordStart() }
    func recordUpstreamChange() { state.recordUpstreamChange() }

    /// Makes a stalled WAL receiver reconnect as soon as the DCS shows a running leader. Otherwise PostgreSQL would
    /// wait five seconds before it retries.
    func wakeIfStalled(isolation: isolated any Actor = #isolation) {
        guard jobs.isIdle, !isWakingReceiver, isUpstreamRunning, state.beginWakeUpIfNeeded() else { return }
        isWakingReceiver = true
        Task {
            _ = isolation
            await replication.reconnectWALReceiverNow()
            await time.sleep(until: now + .milliseconds(300))
            isWakingReceiver = false
            wakeUp.wake(.walReceiver)
        }
    }

    /// PostgreSQL starts a WAL receiver only after it has replayed its local WAL. If the leader needs this replica as a
    /// synchronous standby, a query that blocks the replay would also block all commits, or leave them unprotected.
    func unblockReplayIfNeeded(_ status: ServerStatus, isolation: isolated any Actor = #isolation) {
        guard let standby = status.running?.standby, standby.isReplayBlocked == true, !standby.isStreaming,
            settings.isSynchronous, !settings.isPaused, config.local.tags.canBeSynchronous, isUpstreamRunning,
            let sync = cluster.current?.sync, sync.standbys.isEmpty || sync.hasStandby(me), !isUnblockingReplay
        else { return }
        isUnblockingReplay = true
        Task {
            _ = isolation
            await replication.terminateSessionsBlockingReplay(by: now + Timeouts.query)
            await time.sleep(until: now + .milliseconds(300))
            isUnblockingReplay = false
            wakeUp.wake(.walReceiver)
        }
    }

    /// If the WAL receiver is stalled, queries the upstream server for the cause. The query runs in the background,
    /// because an unresponsive server must not delay the HA cycle.
    func diagnoseIfStalled(upstream: @autoclosure () -> Upstream, isolation: isolated any Actor = #isolation) {
        guard jobs.isIdle, !isDiagnosing, cluster.current?.isLeaderLockFree == false,
            state.beginDiagnosisIfDue(at: now, every: settings.loopWait)
        else { return }
        isDiagnosing = true
        let upstream = upstream()
        Task {
            _ = isolation
            let obstacle = await replication.streamObstacle(from: upstream, by: now + .seconds(5))
            isDiagnosing = false
            if state.recordDiagnosis(obstacle) { wakeUp.wake(.walReceiver) }
        }
    }

    private var isUpstreamRunning: Bool {
        guard let leader = cluster.current?.leaderMember else { return false }
        if leader.name == me { return ruleState.role == .standbyLeader }
        return leader.state != .restarting && (leader.role == .primary || leader.role == .standbyLeader)
    }
}
