// Notifies operators of a change of the leader.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPorts

/// Only the new leader sends the notification. Notifications about problems come from ``ProblemEventMonitor``.
final class NotificationService {
    private var lastLeader: MemberName?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let flightRecord: FlightRecordKeeper
    private let notifier: any Notifier
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, lease: LeaseStatus, flightRecord: FlightRecordKeeper,
        notifier: any Notifier, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.lease = lease
        self.flightRecord = flightRecord
        self.notifier = notifier
        self.log = log
    }

    /// It is called at the end of every cycle.
    func sendNotifications() {
        guard let state = cluster.current, let leader = state.leaderMember, !state.isLeaderLockFree,
            leader.role == .primary || leader.role == .standbyLeader,
            let former = exchange(&lastLeader, with: leader.name), former != leader.name, lease.isValid
        else { return }
        var notification = OperatorNotification(
            .leaderChanged, leader.name, "the leader changed from \(former) to \(leader.name)")
        if leader.name == config.memberName { notification.details = takeoverSteps }
        log.info("\(notification.text)")
        notifier.send(notification)
    }

    /// The steps by which this member became the leader, as `patronictl why` shows them.
    private var takeoverSteps: [String] {
        flightRecord.flightLog.transitions.last(where: \.didBecomeLeader)?.lines.map(\.text) ?? []
    }
}
