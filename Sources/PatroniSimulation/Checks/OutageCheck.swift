// Checks that a cluster recovers from an outage without an operator, and with the best data that it has.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

/// Invariants 19 to 21.
struct OutageCheck {
    /// The time for the leader lock to expire, the slowest crash recovery and a promotion.
    static let timeLimit = Duration.seconds(200)
    /// How long a copy must have been reachable for an election to take it into account.
    private static let minimumReachableTime = Duration.seconds(10)

    /// A crashed primary whose agent has returned while its leader lock was valid.
    private struct RebootedPrimary {
        var server: ServerID
        var writer: ModelPromotionID
        var startDeadline: Moment
    }

    private var unavailableSince: Moment?
    private var rebootedPrimary: RebootedPrimary?
    private var agentsThatReadDCS: Set<Int> = []
    private var reachableSince: [Int: Moment] = [:]

    mutating func checkAfterStep(_ world: SimulationWorld) {
        if world.plan.hasOnlyOutage { checkPrimaryReturns(world) }
        guard world.repositoryBackup != nil else { return }
        for member in world.members {
            let index = member.index
            reachableSince[index] = Self.isReachable(member, world) ? reachableSince[index] ?? world.now : nil
        }
    }

    func checkNewPrimary(_ server: ServerID, _ world: SimulationWorld) {
        checkRebootedPrimary(replacedBy: server, world)
        checkBackup(on: server, world)
    }

    // MARK: Invariant 19: commits resume without an operator, even if the leader's node stays down

    private mutating func checkPrimaryReturns(_ world: SimulationWorld) {
        let connected = world.members.filter { world.network.isOpen(from: .member($0.index), to: .dcs) }
        let agents = connected.count { $0.agentProcess != nil && $0.agentDownCount == 0 }
        let isAvailable = world.members.indices.contains { index in
            world.postgresServers.canCommit(on: ServerID(index))
                // In strict mode, a primary without a replica cannot commit.
                || agents == 1 && world.postgresServers.acceptsWrites(on: ServerID(index))
        }
        if let rebootedPrimary, world.postgresServers.acceptsWrites(on: rebootedPrimary.server) {
            self.rebootedPrimary = nil
        }
        guard !isAvailable, !world.dcsFaults.isDown, agents >= world.members.count - 1,
            Self.hasCandidate(among: connected, world)
        else {
            unavailableSince = nil
            return
        }
        let since = unavailableSince ?? world.now
        unavailableSince = since
        if world.now - since > Self.timeLimit {
            world.recordViolation(.primaryReturns, "no member commits, although a member with recent data is up")
        }
    }

    /// Returns whether a member with a running agent has data that the DCS shows to be recent enough for a failover.
    static func hasCandidate(among members: [SimulatedMember], _ world: SimulationWorld) -> Bool {
        let cluster = world.dcs.cluster
        let maximumLag =
            cluster.configuration?.values["maximum_lag_on_failover"]?.int.map(ByteCount.init)
            ?? ClusterSettings().maximumLagOnFailover
        return members.contains { member in
            guard member.agentProcess != nil, let wal = world.postgresServers[ServerID(member.index)].files?.wal,
                wal != world.repositoryBackup?.wal, wal.timeline >= cluster.timeline ?? Timeline(1)
            else { return false }
            let failsafe = cluster.failsafe ?? [:]
            return (cluster.sync.isEmpty || cluster.sync.contains(member.name))
                && (failsafe.isEmpty || failsafe[member.name] != nil)
                && wal.end.lag(behind: cluster.status.leaderLSN ?? .zero) <= maximumLag
        }
    }

    // MARK: Invariant 20: a primary that reboots in time loses no commit within primary_start_timeout

    mutating func recordObservation(_ seen: Observation, of agent: SimulatedAgentProcess, _ world: SimulationWorld) {
        guard world.plan.hasOnlyOutage, case .cluster = seen.dcs, agentsThatReadDCS.insert(agent.number).inserted
        else { return }
        let server = ServerID(agent.memberIndex)
        guard world.dcs.cluster.leaderName == seen.me,
            let expiry = world.dcs.expiry(of: ClusterKey.leader), expiry > world.now + .seconds(1),
            world.postgresServers[server].files?.state == .inProduction,
            let writer = world.postgresServers[server].ownPromotionID
        else { return }
        // Allow for clock drift.
        let timeout = seen.settings.primaryStartTimeout * 49 / 50
        rebootedPrimary = RebootedPrimary(server: server, writer: writer, startDeadline: world.now + timeout)
    }

    private func checkRebootedPrimary(replacedBy server: ServerID, _ world: SimulationWorld) {
        guard let rebootedPrimary, world.now < rebootedPrimary.startDeadline,
            !world.postgresServers.hasAcknowledgedCommits(of: rebootedPrimary.writer, on: server)
        else { return }
        let (old, new) = (world.postgresServers[rebootedPrimary.server].name, world.postgresServers[server].name)
        world.recordViolation(
            .rebootLosesNoCommit, "\(new) lacks commits of \(old), which has rebooted in time and is recovering")
    }

    // MARK: Invariant 21: an old backup never replaces a reachable copy that continues its WAL

    private func checkBackup(on server: ServerID, _ world: SimulationWorld) {
        guard let backup = world.repositoryBackup?.wal, world.postgresServers[server].files?.wal == backup else {
            return
        }
        let newer = world.members.first { member in
            guard let since = reachableSince[member.index], world.now - since >= Self.minimumReachableTime,
                let wal = world.postgresServers[ServerID(member.index)].files?.wal
            else { return false }
            return wal != backup && backup.isPrefix(of: wal)
        }
        guard let newer else { return }
        world.recordViolation(
            .backupNeverReplacesNewerCopy,
            "the old backup on \(world.postgresServers[server].name) is promoted, although \(newer.name) has newer data"
        )
    }

    /// Returns whether the member reports its LSN to every other member, and is allowed to lead.
    private static func isReachable(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        let server = world.postgresServers[ServerID(member.index)]
        guard let agent = member.agentProcess, !agent.isFrozen, !agent.isShutdownRequested, member.tags.isEmpty,
            !member.isDiskStalled, server.acceptsConnections, !server.isFrozen,
            world.dcs.cluster.member(member.name) != nil
        else { return false }
        let node = NetworkNode.member(member.index)
        return world.members.allSatisfy { other in
            other.index == member.index || other.agentDownCount > 0
                || [(node, NetworkNode.member(other.index)), (.member(other.index), node)].allSatisfy { from, to in
                    world.network.isOpen(from: from, to: to) && world.network.delay(from: from, to: to) == .zero
                }
        }
    }
}
