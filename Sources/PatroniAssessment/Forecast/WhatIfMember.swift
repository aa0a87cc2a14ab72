// One member in a what-if simulation: the state that the real decision rules use, and a simple model of its PostgreSQL.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

struct WhatIfMember {
    /// Whether the member is running and can reach the DCS and the other members.
    enum Connectivity { case connected, isolated, dead }

    let name: MemberName
    let tags: Tags
    let site: Site?
    var ruleState = RuleState()
    var server: ServerStatus
    var directory: DataDirectoryState
    var watchdogProblem: String?
    var lease = LeaderLease()
    var job: RunningJob?
    var jobEndTime: Moment?
    var lastClusterWithLeader: Cluster?
    var connectivity = Connectivity.connected
    var nextCycleTime: Moment
    /// Tracks the leader's heartbeats.
    var leaderMonitor = LeaderFailureDetector()
    /// The leader that the member considered unreachable at the last check.
    var unreachableLeader: MemberName?
    var seal: Seal?
    /// The synchronous standbys and quorum that this member will use after its promotion. They are set in advance
    /// during a sealed failover, and are nil otherwise.
    var synchronousInputsForPromotion: Promotion.SynchronousReplicationInputs?
    /// When commits on this member start to succeed, or nil if they block forever because no standby confirms them.
    var commitsSucceedFrom: Moment? = Moment(nanoseconds: 0)
    /// The reason with which the member's last HA cycle ended.
    var lastCycleReason: Reason?
    /// Why the member was not promoted in its last HA cycle.
    var promotionObstacle: PromotionObstacle?
    /// Whether PostgreSQL was running when the simulation began. A server that was not running is assumed to stay down,
    /// because its start might fail or take a long time.
    let wasRunningInitially: Bool

    init(_ member: Member, _ report: MemberReport?, _ identifier: SystemIdentifier?, at now: Moment) {
        name = member.name
        tags = member.tags
        site = member.site
        nextCycleTime = now
        connectivity = report == nil ? .dead : .connected
        watchdogProblem = report?.hasWatchdogFailed == true ? "the member reports a watchdog failure" : nil
        server = report.map { $0.status } ?? .stopped
        wasRunningInitially = report?.position != nil
        let isPrimary = server.isPrimary
        let hasData = report.map { $0.server != .withoutData } ?? true
        let control = identifier.map { identifier in
            ControlData(
                systemIdentifier: identifier, state: isPrimary ? .inProduction : .inArchiveRecovery,
                timeline: report?.timeline, allowsRewind: true)
        }
        directory = hasData ? control.map(DataDirectoryState.initialized) ?? .empty : .empty
    }

    var isConnected: Bool { connectivity == .connected }
    var position: LSN { server.running?.position ?? .zero }

    mutating func setServerRunning(asPrimary: Bool, at position: LSN, on timeline: Timeline?) {
        let standby = StandbyProgress(received: position, replayed: position, replicationState: "streaming")
        server = .running(
            RunningServer(
                recovery: asPrimary ? .primary(position: position) : .standby(standby), timeline: timeline,
                version: Self.assumedPostgresVersion))
    }

    /// Records a renewal of the leader lock that was sent at `now` and granted for `validity`.
    mutating func renewLease(for validity: Duration, at now: Moment, ttl: Duration) {
        guard let request = lease.beginLockRequest(at: now, me: name) else { return }
        _ = lease.record(.held(for: validity), for: request, ttl: ttl)
    }

    mutating func disconnectUpstream() {
        guard case .running(var running) = server, var standby = running.standby else { return }
        standby.replicationState = nil
        running.recovery = .standby(standby)
        server = .running(running)
    }

    /// The status that the member returns to other members.
    var statusResponse: PeerResponse? {
        guard isConnected, let running = server.running else { return nil }
        var response = PeerResponse(
            isInRecovery: !running.isPrimary, position: running.position, timeline: running.timeline, tags: tags,
            hasWatchdogFailed: watchdogProblem != nil, isReceivingWAL: running.isStreaming)
        response.site = site
        return response
    }

    /// An arbitrary PostgreSQL version that supports sealed failover.
    fileprivate static let assumedPostgresVersion = 150_000
}

extension MemberReport {
    fileprivate var status: ServerStatus {
        let recovery: RunningServer.RecoveryState
        switch server {
        case .primary(let position): recovery = .primary(position: position)
        case .standby(let position, let isStreaming):
            recovery = .standby(
                StandbyProgress(
                    received: position, replayed: position, replicationState: isStreaming ? "streaming" : nil))
        case .starting: return .starting
        case .stopped, .withoutData: return .stopped
        }
        return .running(
            RunningServer(recovery: recovery, timeline: timeline, version: WhatIfMember.assumedPostgresVersion))
    }
}
