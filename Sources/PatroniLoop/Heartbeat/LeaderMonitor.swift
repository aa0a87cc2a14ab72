// A standby's failure detector for the leader.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Tracks the leader's heartbeats, and starts an HA cycle when the leader becomes unresponsive or recovers.
final class LeaderMonitor {
    private var detector = LeaderFailureDetector()
    /// The leader that was unresponsive at the last check, or nil. A change of this value starts an HA cycle.
    private var lastReportedUnresponsiveLeader: MemberName?
    private var isProbingLeaderPostgres = false
    /// The end of the leader's WAL according to its last heartbeat.
    private(set) var leaderLSN: LSN?
    /// Whether this member has had room and a responsive archive since the last heartbeat, or nil if that has not been probed.
    private var isReadyToTakeOver: Bool?
    private var wasStreamingAtHeartbeat = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let wakeUp: WakeUpSignal
    private let monitor: any ServerMonitoring
    private let archiver: any WALArchiving
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        wakeUp: WakeUpSignal, monitor: any ServerMonitoring,
        archiver: any WALArchiving, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.wakeUp = wakeUp
        self.monitor = monitor
        self.archiver = archiver
        self.time = time
        self.log = log
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The sender of the last heartbeat.
    var lastHeartbeatSender: MemberName? { detector.leader }
    var responsiveLeader: MemberName? { detector.reachableLeader(at: now) }
    var unresponsiveLeader: MemberName? { detector.unreachableLeader(at: now) }
    /// Whether the leader has been unresponsive for so long that the other standbys must have detected it too.
    var isLeaderUnresponsiveForAllStandbys: Bool { detector.haveAllStandbysHadTimeToDetectFailure(at: now) }

    /// What this member publishes about the leader, apart from its seal.
    var status: SealedFailoverStatus {
        var status = SealedFailoverStatus(unreachableLeader: unresponsiveLeader)
        guard status.unreachableLeader != nil else { return status }
        status.wasDisconnected = wasStreamingAtHeartbeat ? nil : true
        return status
    }

    /// Returns whether this standby's promises to the leader allow it to seal (stop receiving WAL) for the takeover
    /// list `list`.
    func allowsSeal(on list: TakeoverList) -> Bool { detector.maySeal(on: list, at: now) }

    func record(_ heartbeat: HeartbeatMessage) {
        leaderLSN = heartbeat.lsn
        detector.recordHeartbeat(
            from: heartbeat.leader, takeoverListVersion: heartbeat.takeoverListVersion,
            remainingPromise: heartbeat.remainingPromise, at: now, settings)
        isReadyToTakeOver = nil
        wasStreamingAtHeartbeat = postgres.status.running?.standby.map { $0.isStreaming && !$0.isReplayPaused } == true
        wakeLoopIfResponsivenessChanged()
    }

    /// Probes the leader's PostgreSQL if heartbeats are overdue. Returns the time of the next check.
    func checkLeader(isolation: isolated any Actor = #isolation) -> Moment {
        detector.recordObserverRunning(at: now)
        if let due = detector.nextPostgresProbeAt, now >= due { probeLeaderPostgres() }
        wakeLoopIfResponsivenessChanged()
        let deadlines = [detector.nextPostgresProbeAt, detector.nextReachabilityChange, now + Heartbeat.period]
        return deadlines.compactMap { $0 }.filter { $0 > now }.min() ?? now + Heartbeat.period
    }

    func reset() { (detector, leaderLSN) = (LeaderFailureDetector(), nil) }

    /// Checks in the background whether the leader's PostgreSQL responds. An unresponsive agent is not a reason for a
    /// failover while its PostgreSQL is running.
    private func probeLeaderPostgres(isolation: isolated any Actor = #isolation) {
        guard let lastHeartbeatSender, let member = cluster.lastKnownMember(lastHeartbeatSender),
            !isProbingLeaderPostgres
        else { return }
        isProbingLeaderPostgres = true
        Task {
            _ = isolation
            let (deadline, archiveDeadline) = (detector.probeDeadline(at: now), now + settings.archiveProbeTimeout)
            let readiness = Task { [archiver, monitor, isReadyToTakeOver] in
                if isReadyToTakeOver == true { return true }
                guard await monitor.hasRoom(by: archiveDeadline) else { return false }
                return await archiver.isArchiveResponsive(by: archiveDeadline)
            }
            if await monitor.isServerRunning(onLeader: member, silentSince: detector.postgresSilentSince, by: deadline)
            {
                readiness.cancel()
                detector.recordProbe(isServerAlive: true, at: now)
            } else {
                recordReadiness(await readiness.value, leader: lastHeartbeatSender)
            }
            isProbingLeaderPostgres = false
            wakeLoopIfResponsivenessChanged()
        }
    }

    /// If a promotion would fail or take about as long as the leader lock lasts, the leader gets that time to return.
    private func recordReadiness(_ isReady: Bool, leader: MemberName) {
        if isReady {
            detector.recordProbe(isServerAlive: false, at: now)
        } else if isReadyToTakeOver == nil {
            log.warning(
                """
                leader "\(leader)" is not responding, but sealed failover is not used: a volume of this member is nearly \
                full, or restore_command fails with an error that would stop PostgreSQL, or takes longer than \
                \(settings.archiveProbeTimeout.preciseDescription)
                """)
        }
        isReadyToTakeOver = isReady
    }

    private func wakeLoopIfResponsivenessChanged() {
        let unresponsive = unresponsiveLeader
        if unresponsive != lastReportedUnresponsiveLeader { wakeUp.wake(.heartbeatStatusChanged) }
        lastReportedUnresponsiveLeader = unresponsive
    }
}
