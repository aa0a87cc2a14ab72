// Notifies the Citus coordinator when a worker group's primary changes (HA-331 to HA-338).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// All methods have no effect unless this member belongs to a Citus worker group.
final class CitusWorker {
    /// The task that sends the most recent notification to the coordinator. It might still be running.
    private var lastNotification: Task<Void, Never>?
    private var wasPublishedAsPrimary = false

    private let config: ActiveConfiguration
    private let lease: LeaseStatus
    private let citus: CitusDependencies?
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, lease: LeaseStatus, citus: CitusDependencies?, peers: any PeerClient,
        time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.lease = lease
        self.citus = citus
        self.peers = peers
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Sends a notification to the coordinator in the background, after all earlier notifications have been sent.
    @discardableResult
    func notifyCoordinator(_ kind: CitusWorkerNotification.Kind) -> Task<Void, Never>? {
        guard let citus, citus.nodeTable == nil else { return nil }
        let notice = CitusWorkerNotification(
            kind, group: citus.group, leader: me, clientPauseTimeout: settings.ttl,
            runningStatementGracePeriod: settings.retryTimeout)
        // The timeout is longer before a demotion, because the coordinator waits for running statements before it
        // responds.
        let timeout = kind == .beforeDemote ? settings.ttl : .seconds(2)
        lastNotification = Task { [peers, time, log, previous = lastNotification] in
            await previous?.value
            let deadline = time.now + timeout
            let coordinator = try? await citus.groupReader.readGroups(by: deadline)[CitusGroup.coordinator]
            guard let leader = coordinator?.leaderMember else {
                log.warning(
                    """
                    Citus: could not send event "\(kind.rawValue)" to the coordinator: its leader was not found \
                    in the DCS
                    """)
                return
            }
            if await !peers.send(notice, to: leader, by: deadline) {
                log.warning("Citus: could not send event \"\(kind.rawValue)\" to coordinator leader \"\(leader.name)\"")
            }
        }
        return lastNotification
    }

    /// Makes the Citus coordinator pause client statements before this primary stops. Waits for the coordinator's
    /// response, but gives up when the lease is about to expire.
    func pauseClients() async {
        guard let notification = notifyCoordinator(.beforeDemote) else { return }
        while !lease.isAboutToExpire {
            if await withDeadline(now + .milliseconds(250), time: time, { await notification.value }) != nil {
                return
            }
        }
    }

    /// Notifies the coordinator as soon as the member key shows this member as a primary (HA-337).
    func memberWasPublished(_ member: Member) {
        let isPrimary = member.role == .primary && member.isRunning
        if isPrimary, !wasPublishedAsPrimary { notifyCoordinator(.afterPromote) }
        wasPublishedAsPrimary = isPrimary
    }
}
