// A standby's failure detector for the leader.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Tracks the leader's heartbeats, and starts an HA cycle when the leader becomes unresponsive or recovers.
final class LeaderMonitor {
    private var detector = LeaderFailureDetector()
    /// The unresponsive leader for which the last cycle was started.
    private var reportedLeader: MemberName?
    private var isProbing = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let wakeUp: WakeUpSignal
    private let monitor: any ServerMonitoring
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, wakeUp: WakeUpSignal, monitor: any ServerMonitoring,
        time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.wakeUp = wakeUp
        self.monitor = monitor
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The sender of the last heartbeat.
    var leader: MemberName? { detector.leader }
    var responsiveLeader: MemberName? { detector.reachableLeader(at: now) }
    var unresponsiveLeader: MemberName? { detector.unreachableLeader(at: now) }
    /// Whether the leader has been unresponsive for so long that the other standbys must have detected it too.
    var isUnresponsiveForAll: Bool { detector.isUnreachableForAll(at: now) }

    /// Returns whether this standby's promises allow it to seal on `list`.
    func allowsSeal(on list: TakeoverList) -> Bool { detector.maySeal(on: list, at: now) }

    func recordHeartbeat(from leader: MemberName, version: KeyVersion?) {
        detector.recordHeartbeat(from: leader, on: version, at: now, settings)
        wakeOnChange()
    }

    /// Probes the leader's PostgreSQL if heartbeats are overdue. Returns the time of the next check.
    func check(isolation: isolated any Actor = #isolation) -> Moment {
        if let due = detector.nextProbe, now >= due { probeLeaderPostgres() }
        wakeOnChange()
        let deadlines = [detector.nextProbe, detector.nextReachabilityChange, now + Heartbeat.period]
        return deadlines.compactMap { $0 }.filter { $0 > now }.min() ?? now + Heartbeat.period
    }

    func reset() { detector = LeaderFailureDetector() }

    /// An unresponsive agent is not a reason for a failover while its PostgreSQL is running.
    private func probeLeaderPostgres(isolation: isolated any Actor = #isolation) {
        guard let leader, let member = cluster.lastKnownMember(leader), !isProbing else { return }
        isProbing = true
        Task {
            _ = isolation
            let isAlive = await monitor.isReachable(member, by: now + Heartbeat.promiseDuration / 2)
            isProbing = false
            detector.recordProbe(isServerAlive: isAlive, at: now)
            wakeOnChange()
        }
    }

    private func wakeOnChange() {
        let unresponsive = unresponsiveLeader
        if unresponsive != reportedLeader { wakeUp.wake(.heartbeat) }
        reportedLeader = unresponsive
    }
}
