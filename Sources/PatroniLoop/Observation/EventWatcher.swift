// Starts an HA cycle when a relevant DCS key changes or the postmaster exits.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class EventWatcher {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let leaderMonitor: LeaderMonitor
    private let wakeUp: WakeUpSignal
    private let dcs: any DCSClient
    private let monitor: any ServerMonitoring
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, leaderMonitor: LeaderMonitor,
        wakeUp: WakeUpSignal, dcs: any DCSClient, monitor: any ServerMonitoring, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.leaderMonitor = leaderMonitor
        self.wakeUp = wakeUp
        self.dcs = dcs
        self.monitor = monitor
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Starts watching. The caller cancels the returned tasks to stop.
    func start(isolation: isolated any Actor = #isolation) -> [Task<Void, Never>] {
        let changes = dcs.changes
        let dcsWatch = Task { for await change in changes { handle(change, isolation: isolation) } }
        let exits = monitor.changeEvents
        let postmasterWatch = Task { [wakeUp] in for await _ in exits { wakeUp.wake(.postgresChanged) } }
        return [dcsWatch, postmasterWatch]
    }

    /// Changes to the leader lock, the settings and requests always start a cycle. Other changes start one only if this member
    /// depends on them (DCS-104).
    private func handle(_ change: DCSChange, isolation: isolated any Actor = #isolation) {
        let leader = cluster.current?.leader?.name
        switch change {
        case .leader: wakeUp.wake(.leaderKeyChanged)
        case .configurationKey, .failoverKey, .syncOrSuccessorsKey, .initializeKey, .plan, .eventsMissed:
            wakeUp.wake(.dcsChanged)
        // Permanent slots on a replica track the leader's slots, so that their consumers receive few duplicates after a failover.
        case .statusKey: if leader != me, cluster.current?.hasPermanentSlots == true { wakeUp.wake(.dcsChanged) }
        case .member(let name):
            // While the leader is unresponsive, every member's key matters: it can report the lost contact, or a seal.
            let isLeaderSuspect = leaderMonitor.unresponsiveLeader != nil
            if name == me, !isLeaderSuspect { return }
            // Start a cycle for a new member, because it needs a replication slot.
            if cluster.current?.hasMember(name) != true { return wakeUp.wake(.memberKeyChanged) }
            let tracksStandbys =
                (settings.managesSynchronousStandbys || settings.allowsAsyncSealedFailover) && leader == me
            // The leader's key always matters, because the WAL receiver must reconnect as soon as the leader has restarted.
            guard name == leader || tracksStandbys || isLeaderSuspect else { return }
            Task {
                _ = isolation
                await wakeIfChanged(name)
            }
        }
    }

    /// Starts a cycle if the member's key has changed in anything but replication progress, for example because the
    /// leader has finished its promotion.
    private func wakeIfChanged(_ name: MemberName) async {
        let cached = cluster.current?.member(name)
        guard let state = try? await dcs.readCluster(by: now + .seconds(1)) else { return }
        if state.member(name)?.withoutReplicationProgress != cached?.withoutReplicationProgress {
            wakeUp.wake(.memberKeyChanged)
        }
    }
}

extension Member {
    /// The member without its replication progress, which changes constantly.
    fileprivate var withoutReplicationProgress: Member {
        var member = self
        (member.position, member.receivedPosition, member.replayedPosition) = (nil, nil, nil)
        member.replicationState = nil
        return member
    }
}
