// Invariant 7: a leader whose PostgreSQL is frozen steps down if another member could take over and there is no other
// fault.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Detects a leader that keeps the leader lock although its PostgreSQL is frozen. No data is at risk, but the cluster
/// accepts no writes.
struct FrozenLeaderCheck {
    /// The leader whose PostgreSQL is frozen, and when that was first observed.
    private var frozenLeader: (member: Int, at: Moment)?

    /// A frozen leader steps down after half of `ttl`. This is the additional time allowed for a status query, killing
    /// PostgreSQL and a few HA cycles.
    static let stepDownGracePeriod: Duration = .seconds(60)

    /// Returns the leader's name if its PostgreSQL is frozen and it still holds the leader lock after the time allowed
    /// for stepping down.
    mutating func leaderOverdueToStepDown(_ world: SimulationWorld) -> MemberName? {
        guard let member = world.members.first(where: { $0.serverFreezeCount > 0 }),
            isFrozenLeader(member, world), isOtherwiseHealthy(member, world), hasPromotableReplica(member, world)
        else {
            frozenLeader = nil
            return nil
        }
        guard let frozenLeader, frozenLeader.member == member.index else {
            frozenLeader = (member.index, world.now)
            return nil
        }
        let ttl = world.members[member.index].agentProcess?.dcsTimings.ttl ?? .seconds(30)
        return world.now - frozenLeader.at > ttl / 2 + Self.stepDownGracePeriod ? member.name : nil
    }

    private func isFrozenLeader(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        let server = world.postgresServers[ServerID(member.index)]
        return server.isFrozen && server.phase == .primary && world.dcs.cluster.leader?.name == member.name
    }

    /// Returns whether all members can reach each other and nothing else is frozen.
    private func isOtherwiseHealthy(_ leader: SimulatedMember, _ world: SimulationWorld) -> Bool {
        guard !world.dcsFaults.isAnyActive, world.network.isHealthy else { return false }
        return world.members.allSatisfy { member in
            if member.isReservedForClone { return true }
            guard let life = member.agentProcess, !life.isDead, !life.isFrozen, !life.isInMaintenanceMode,
                !life.isShutdownRequested,
                // A pending operator request, such as a restart, blocks on the frozen server and can delay the
                // step-down.
                life.operatorJobCount == 0,
                !member.isDiskStalled
            else {
                return false
            }
            return member.index == leader.index || member.serverFreezeCount == 0
        }
    }

    /// Returns whether another member is eligible for promotion and is within the allowed replication lag.
    private func hasPromotableReplica(_ leader: SimulatedMember, _ world: SimulationWorld) -> Bool {
        let cluster = world.dcs.cluster
        guard let last = world.postgresServers[ServerID(leader.index)].files?.wal else { return false }
        let allowed =
            cluster.configuration?.values["maximum_lag_on_failover"]?.int.map(ByteCount.init)
            ?? ClusterSettings().maximumLagOnFailover
        return world.members.contains { member in
            let server = world.postgresServers[ServerID(member.index)]
            guard member.index != leader.index, !member.isReservedForClone, member.tags.isEmpty,
                server.phase == .standby, !server.isAwaitingSnapshot,
                let log = server.files?.wal
            else { return false }
            return (cluster.sync.isEmpty || cluster.sync.hasStandby(member.name)) && log.timeline == last.timeline
                && log.end.lag(behind: last.end) <= allowed
        }
    }
}
