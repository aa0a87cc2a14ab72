// Detects that the member from which this replica cascades has failed, long before its member key expires.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class CascadeMonitor {
    /// The interval between two checks, and the timeout of each request.
    private static let period = Duration.seconds(1)
    /// A shorter interruption, such as a quick restart, does not move the replica to the leader.
    private static let failureTimeout = Duration.seconds(2)

    /// The member in `replicatefrom`, from its failure until it streams again.
    private(set) var failedUpstream: MemberName?
    private var isRunning = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let requests: RequestQueue
    private let wakeUp: WakeUpSignal
    private let peers: any PeerClient
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, requests: RequestQueue, wakeUp: WakeUpSignal,
        peers: any PeerClient, monitor: any ServerMonitoring, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.requests = requests
        self.wakeUp = wakeUp
        self.peers = peers
        self.monitor = monitor
        self.time = time
        self.log = log
    }

    /// The replica from which this member is configured to stream, if it is in the DCS.
    private var upstream: Member? {
        guard let name = config.local.tags.replicateFrom, name != config.memberName, !config.local.tags.isArchiveOnly,
            !requests.isClosed, let state = cluster.lastKnown, ![name, config.memberName].contains(state.leader?.name)
        else { return nil }
        return state.member(name)
    }

    /// Starts the background task if this replica cascades. The task ends when its upstream changes.
    func startIfNeeded(isolation: isolated any Actor = #isolation) {
        guard !isRunning, let name = upstream?.name else { return }
        isRunning = true
        Task {
            _ = isolation
            var lastSuccess = time.now
            while let member = upstream, member.name == name {
                let nextCheck = time.now + Self.period
                if await isUsable(member) { lastSuccess = time.now }
                record(failed: time.now - lastSuccess >= Self.failureTimeout ? name : nil)
                await time.sleep(until: nextCheck)
            }
            (failedUpstream, isRunning) = (nil, false)
        }
    }

    /// The failure of only the upstream's agent does not interrupt replication.
    private func isUsable(_ member: Member, isolation: isolated any Actor = #isolation) async -> Bool {
        let status = await peers.status(of: [member], by: time.now + Self.period).first
        let isRunning = status?.server.position != nil
        if failedUpstream != nil {
            return isRunning && (status?.response?.isReceivingWAL == true || member.tags.isArchiveOnly)
        }
        if isRunning { return true }
        return await monitor.isReachable(member, by: time.now + Self.period)
    }

    private func record(failed name: MemberName?) {
        if name == failedUpstream { return }
        if let name {
            log.warning("upstream member \"\(name)\" is not responding: using the leader until it is streaming")
        }
        failedUpstream = name
        wakeUp.wake(.walReceiver)
    }
}
