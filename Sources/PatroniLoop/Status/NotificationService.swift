// Sends notifications about cluster events to operators.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Only the leader sends notifications. All members track the events, so that a new leader does not repeat earlier ones.
final class NotificationService {
    private var events = ClusterEventMonitor()
    private var lastWriteProbeStart: Moment?
    private var isProbingWrites = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let flightRecord: FlightRecordKeeper
    private let monitor: any ServerMonitoring
    private let notifier: any Notifier
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus,
        lease: LeaseStatus, flightRecord: FlightRecordKeeper, monitor: any ServerMonitoring, notifier: any Notifier,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.flightRecord = flightRecord
        self.monitor = monitor
        self.notifier = notifier
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Detects new events and sends their notifications. It is called at the end of every cycle.
    func sendNotifications(isolation: isolated any Actor = #isolation) {
        probeWritesIfDue()
        if let state = cluster.current { send(events.check(state, settings, at: now)) }
    }

    private func send(_ notices: [OperatorNotification]) {
        guard lease.isValid else { return }
        for var notice in notices {
            if notice.event == .leaderChanged, notice.member == me { notice.details = takeoverSteps }
            log.info("\(notice.text)")
            notifier.send(notice)
        }
    }

    /// Checks in the background, about once per `ttl`, that the primary accepts writes. Each probe opens a connection, so probes
    /// run only if notifications are configured.
    private func probeWritesIfDue(isolation: isolated any Actor = #isolation) {
        guard config.local.notifications != NotificationSettings(), lease.isValid, !settings.isPaused, jobs.isIdle,
            postgres.latest.mayBeWritable, !isProbingWrites
        else { return }
        let interval = events.areWritesBlocked ? settings.loopWait / 2 : settings.ttl
        if let lastWriteProbeStart, now - lastWriteProbeStart < interval { return }
        (lastWriteProbeStart, isProbingWrites) = (now, true)
        Task {
            _ = isolation
            let report = await monitor.probeWrite(.readOnlyCheck, by: now + WriteProbeKind.readOnlyCheck.timeout)
            isProbingWrites = false
            // The result is void if this member has lost the leader lock during the probe.
            guard let report, lease.isValid else { return }
            send(events.check(report, of: me, settings, at: now))
        }
    }

    /// The steps by which this member became the leader, as `patronictl why` shows them.
    private var takeoverSteps: [String] {
        flightRecord.flightLog.transitions.last(where: \.didBecomeLeader)?.lines.map(\.text) ?? []
    }
}
