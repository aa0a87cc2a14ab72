// The current state of a cluster, combined from the DCS and the members' status pages.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// A snapshot of the real cluster, used as the initial state for failover forecasts.
package struct LiveCluster: Sendable, Hashable {
    package var cluster: Cluster
    package var settings: ClusterSettings
    package var wallTime: WallTime
    /// The reports of the members that responded.
    package var reports: [MemberName: MemberReport]
    /// The shortest time for which the leader lock is valid after a renewal. On some DCS backends this is less than
    /// `ttl`.
    package var minimumLeaderLockLifetime: Duration
    /// Empty unless the cluster runs its own etcd.
    package var dcsVoters: [DCSVoter] = []
    /// The leader's `synchronous_commit`, if commits do not wait for a standby with it.
    package var commitLevelWithoutStandbys: String?
    /// Why the leader's last write to the DCS has failed. The forecasts assume that writes succeed.
    package var dcsWriteError: String?

    package init(
        cluster: Cluster, settings: ClusterSettings, wallTime: WallTime, reports: [MemberName: MemberReport],
        minimumLeaderLockLifetime: Duration? = nil
    ) {
        self.cluster = cluster
        self.settings = settings
        self.wallTime = wallTime
        self.reports = reports
        self.minimumLeaderLockLifetime = minimumLeaderLockLifetime ?? settings.ttl
        // Patroni 3.0.2 reports no replication state, but its upstream lists the connection.
        let streaming = reports.values.flatMap(\.streamingClients)
        for member in cluster.members where member.runsPatroni && streaming.contains(where: member.name.matches) {
            guard case .standby(let position, _)? = reports[member.name]?.server else { continue }
            self.reports[member.name]?.server = .standby(position, isStreaming: true)
        }
    }

    package var leader: MemberName? { cluster.leaderName }

    /// The members that did not respond. They might or might not be running.
    package var unreachableMembers: [MemberName] { cluster.members.map(\.name).filter { reports[$0] == nil } }

    /// A copy of this snapshot in which unreachable members are assumed to be running, with their state taken from the
    /// DCS. They might be unreachable only from this host.
    package var assumingAllReachable: LiveCluster {
        var copy = self
        for member in cluster.members where reports[member.name] == nil {
            copy.reports[member.name] = MemberReport(member)
        }
        return copy
    }

    func without(_ name: MemberName) -> LiveCluster {
        var copy = self
        copy.cluster.members.removeAll { $0.name == name }
        copy.cluster.sync.standbys.removeAll { $0.matches(name) }
        let list = cluster.successors
        copy.cluster.successors = TakeoverList(
            of: list.leader, list.standbys.filter { !$0.matches(name) }, after: list.heartbeatSilenceTimeout,
            version: list.version)
        copy.reports[name] = nil
        return copy
    }
}

/// The PostgreSQL status that a member reports.
package struct MemberReport: Sendable, Hashable {
    package enum Server: Sendable, Hashable {
        case primary(LSN)
        case standby(LSN, isStreaming: Bool)
        case starting
        case stopped
        /// The data directory is being initialized or cloned.
        case withoutData
    }

    package var server: Server
    package var timeline: Timeline?
    package var hasWatchdogFailed: Bool
    /// Why a slot that the member should have is missing or unusable, by slot name.
    package var slotProblems: [String: SlotProblem] = [:]
    var streamingClients: [MemberName] = []

    package init(server: Server, timeline: Timeline? = Timeline(1), hasWatchdogFailed: Bool = false) {
        self.server = server
        self.timeline = timeline
        self.hasWatchdogFailed = hasWatchdogFailed
    }

    /// Parses the response of `GET /patroni`. Returns nil if it is not a status page.
    package init?(statusPage page: JSON) {
        guard let response = PeerResponse(statusPage: page), page["state"]?.string != nil else { return nil }
        self.init(
            server: Server(
                response.state, response.position, isInRecovery: response.isInRecovery,
                isStreaming: response.isReceivingWAL),
            timeline: response.timeline, hasWatchdogFailed: response.hasWatchdogFailed)
        slotProblems = SlotProblem.all(in: page)
        streamingClients = ReportedStatus(page: page)?.streams.map(\.name) ?? []
    }

    /// Builds the report from the member key in the DCS, which can be up to one HA cycle old.
    init(_ member: Member) {
        let isPrimary = member.role == .primary
        self.init(
            server: Server(
                member.state, member.position, isInRecovery: !isPrimary,
                isStreaming: member.replicationState == "streaming"),
            timeline: member.timeline)
    }

    package var position: LSN? {
        switch server {
        case .primary(let position), .standby(let position, isStreaming: _): position
        case .starting, .stopped, .withoutData: nil
        }
    }

    package var isStreaming: Bool { if case .standby(_, isStreaming: true) = server { true } else { false } }
}

extension MemberReport.Server {
    init(_ state: MemberState?, _ position: LSN?, isInRecovery: Bool, isStreaming: Bool) {
        switch state {
        case .starting, .restarting, .startingAfterCustomBootstrap: self = .starting
        case .initializing, .creatingReplica, .runningCustomBootstrap: self = .withoutData
        default:
            guard let position else {
                self = .stopped
                return
            }
            self = isInRecovery ? .standby(position, isStreaming: isStreaming) : .primary(position)
        }
    }
}
