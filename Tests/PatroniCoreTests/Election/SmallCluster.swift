// A cluster of up to four members whose leader lock is free, described by the attributes that an election distinguishes.

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

struct SmallCluster: Sendable {
    struct Node: Sendable {
        enum Server: CaseIterable { case replica, unreachable, cloning, starting, primary }
        enum Obstacle: CaseIterable { case none, noFailoverTag, watchdog, missingFromFailsafeKey }
        enum Listing: CaseIterable { case listed, unlisted, listedForReplacedData }
        /// What only the member's own agent has observed. It reports a failed promotion to the others.
        enum PrivateFact: CaseIterable {
            case none, failedPromotion, conflictingTimeline, restoredWithoutLeader, awaitingSnapshot
        }

        var name: MemberName = ""
        var server = Server.replica
        var lsn = SmallCluster.lastReportedLSN
        var timeline: UInt32 = 2
        var obstacle = Obstacle.none
        var listing = Listing.listed
        var isRebuilding = false
        var isStreaming = false
        var isReturning = false
        var priority = 1
        var isInLastSite = false
        var isPodDisrupted = false
        var hasBacklog = false
        var runsPatroni = false
        var privateFact = PrivateFact.none
        var hasSealed = false

        /// A member whose timeline has the recorded ID, but another origin, reports the preceding ID.
        var reportedTimeline: UInt32 { privateFact == .conflictingTimeline && timeline == 2 ? 1 : timeline }
    }

    enum Mode: CaseIterable { case asynchronous, synchronous, quorumOfNone, quorumOfOne, quorumOfTwo }
    enum Request: CaseIterable { case none, switchover, switchoverToSecond, failoverToSecond }

    static let recordedTimeline: UInt32 = 2
    static let lastReportedLSN: UInt64 = 1 << 30
    /// Beyond the lag limit, within it, and at the last leader's LSN.
    static let lsns = [lastReportedLSN - (2 << 20), lastReportedLSN - 100, lastReportedLSN]

    /// The first node is the former leader.
    var nodes: [Node] = []
    var mode = Mode.asynchronous
    var request = Request.none
    var hasDCSLostChanges = false
    var allowsOlderTimeline = false
    /// A standby cluster is always asynchronous.
    var isStandbyCluster = false

    var quorum: Int { mode == .quorumOfOne ? 1 : mode == .quorumOfTwo ? 2 : 0 }
    var standbys: [Node] { mode == .asynchronous ? [] : nodes.dropFirst().filter { $0.listing != .unlisted } }
    var manualChoice: MemberName? { request == .failoverToSecond ? nodes[1].name : nil }

    func isClone(_ node: Node) -> Bool { mode != .asynchronous && node.listing == .listedForReplacedData }

    var settings: ClusterSettings {
        var settings = ClusterSettings()
        settings.synchronousMode = mode == .asynchronous ? .off : mode == .synchronous ? .on : .quorum
        (settings.isFailsafeModeEnabled, settings.allowsOlderTimeline) = (true, allowsOlderTimeline)
        if isStandbyCluster { settings.standbyCluster = StandbyClusterSource(["host": "remote"]) }
        return settings
    }

    var cluster: Cluster {
        var cluster = Cluster.healthy
        cluster.leader = nil
        (cluster.status.leaderLSN, cluster.status.currentSite) = (LSN(Self.lastReportedLSN), Site(named: "last"))
        cluster.history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchpoint: LSN(50), reason: "")])
        cluster.members = nodes.filter { $0.server != .unreachable }.map(member)
        let listed = nodes.filter { $0.obstacle != .missingFromFailsafeKey }.map(\.name) + ["removed"]
        cluster.failsafe = Dictionary(uniqueKeysWithValues: listed.map { ($0, "http://\($0):8008/patroni") })
        if mode != .asynchronous {
            cluster.sync = SyncState(leader: nodes[0].name, quorum: quorum, standbys: standbys.map(\.name))
        }
        cluster.failover =
            switch request {
            case .none: nil
            case .switchover: .switchover(from: nodes[0].name)
            case .switchoverToSecond: .switchover(from: nodes[0].name, to: nodes[1].name)
            case .failoverToSecond: .failover(to: nodes[1].name)
            }
        return cluster
    }

    func status(of node: Node) -> PeerStatus {
        let status: PeerStatus =
            switch node.server {
            case .unreachable: .silent(node.name)
            case .cloning: .withoutServer(node.name, .creatingReplica)
            case .starting: .withoutServer(node.name, .starting)
            case .primary: .primary(node.name, at: node.lsn)
            case .replica: .standby(node.name, at: node.lsn, timeline: node.reportedTimeline)
            }
        return status.with {
            ($0.hasWatchdogFailed, $0.site) = (node.obstacle == .watchdog, site(of: node))
            ($0.isUnconfirmedClone, $0.isRecoveringAsLeader) = (isClone(node), node.isReturning)
            $0.hasFailedPromotion = node.privateFact == .failedPromotion
            if node.server == .replica { ($0.replayedPosition, $0.isReceivingWAL) = (replayed(node), node.isStreaming) }
        }
    }

    /// The facts of a replica's agent, after it has yielded for `yielded`. `cluster` is this value's own, built once.
    func situation(of node: Node, in cluster: Cluster, yielded: Duration = .zero) -> Situation {
        let server = ServerStatus.standby(
            at: node.lsn, replayed: replayed(node).rawValue, timeline: node.timeline, streaming: node.isStreaming)
        var observation = Observation(
            now: .start, wallTime: .noon, me: node.name, tags: cluster.member(node.name)?.tags ?? Tags(),
            settings: settings, dcs: .cluster(cluster), dataDirectory: .initialized(.make(.inArchiveRecovery)),
            server: server)
        var (state, facts, last) = (RuleState(), CycleFacts(), cluster)
        last.leader = Leader(name: nodes[0].name)
        (observation.lastClusterWithLeader, observation.site) = (last, site(of: node))
        observation.watchdogProblem = node.obstacle == .watchdog ? "no device" : nil
        observation.isUnconfirmedClone = isClone(node) ? true : nil
        observation.backupReplayTarget = node.isRebuilding ? LSN(.max) : nil
        if hasDCSLostChanges { observation.dcsRollback = DCSRollback(syncBeforeRollback: cluster.sync) }
        if node.isReturning {
            state.update(with: Observation.crashedPrimary.noLease.with { $0.nameConflict = .lockHeldByOtherAgent })
        }
        switch node.privateFact {
        case .none: break
        case .failedPromotion: state.raceBackoffUntil = .start + settings.ttl
        case .conflictingTimeline:
            observation.lastTimelineSwitch = .init(timeline: Timeline(1), switchpoint: LSN(60), reason: "")
        case .restoredWithoutLeader: observation.wasRestoredWithoutLeader = mode == .asynchronous ? true : nil
        case .awaitingSnapshot:
            var running = server.running
            running?.loginRefusal = .awaitingSnapshot
            observation.server = running.map(ServerStatus.running) ?? server
        }
        (state.leaderLockFreeSince, state.yieldingSince) = (.start - yielded, .start - yielded)
        facts.peers = nodes.filter { $0.name != node.name }.map(status)
        return Situation(observation, state, facts)
    }

    private func site(of node: Node) -> Site? { Site(named: node.isInLastSite ? "last" : "other") }
    private func replayed(_ node: Node) -> LSN { LSN(node.hasBacklog ? 100 : node.lsn) }

    private func member(_ node: Node) -> Member {
        var member = Member.replica(node.name).tagged("failover_priority", .int(Int64(node.priority)))
        if node.obstacle == .noFailoverTag { member = member.tagged("nofailover") }
        member.position = node.server == .replica ? LSN(node.lsn) : nil
        member.timeline = Timeline(node.reportedTimeline)
        member.state = node.server == .cloning ? .creatingReplica : node.server == .starting ? .starting : .running
        member.sealedFailoverStatus = node.runsPatroni ? nil : SealedFailoverStatus()
        member.rebuild = node.isRebuilding ? RebuildProgress(.replay) : nil
        if node.isPodDisrupted { member.pod = MemberPod(node: nil, isNodeUnready: true) }
        return member
    }
}
