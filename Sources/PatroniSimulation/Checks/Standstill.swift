// Invariant 7: a leader whose PostgreSQL stands still gives way if another member could lead and nothing else is wrong.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Such a leader endangers no data, but its cluster serves no writes.
struct Standstill {
    /// The leader whose PostgreSQL stands still, and since when.
    private var since: (member: Int, at: Moment)?

    /// Added to the half `ttl` after which the rule gives way: time for a status query, a kill and some turns.
    static let patience: Duration = .seconds(60)

    /// The leader that has had enough time to give way.
    mutating func look(_ world: World) -> MemberName? {
        guard let member = world.members.first(where: { $0.reasonsOfServerToBeFrozen > 0 }),
            isStandstill(member, world), isElseWell(member, world), hasSuccessor(member, world)
        else {
            since = nil
            return nil
        }
        guard let since, since.member == member.index else {
            since = (member.index, world.now)
            return nil
        }
        let ttl = world.members[member.index].life?.timings.ttl ?? .seconds(30)
        return world.now - since.at > ttl / 2 + Self.patience ? member.name : nil
    }

    private func isStandstill(_ member: SimulatedMember, _ world: World) -> Bool {
        let server = world.fleet[ServerID(member.index)]
        return server.isFrozen && server.phase == .primary && world.store.cluster.leader?.name == member.name
    }

    /// Whether all members reach each other, and nothing else stands still.
    private func isElseWell(_ leader: SimulatedMember, _ world: World) -> Bool {
        guard !world.storeTrouble.isTroubled, world.network.isSound else { return false }
        return world.members.allSatisfy { member in
            if member.isSpare { return true }
            guard let life = member.life, !life.isDead, !life.isFrozen, !life.isPaused, !life.isAskedToEnd,
                // An operator's request, such as a restart, waits for the server.
                life.operatorJobs == 0,
                !member.isDiskStalled
            else {
                return false
            }
            return member.index == leader.index || member.reasonsOfServerToBeFrozen == 0
        }
    }

    /// Whether another member may lead, and lacks no more of the leader's WAL than the operator allows.
    private func hasSuccessor(_ leader: SimulatedMember, _ world: World) -> Bool {
        let cluster = world.store.cluster
        guard let last = world.fleet[ServerID(leader.index)].files?.log else { return false }
        let allowed =
            cluster.configuration?.values["maximum_lag_on_failover"]?.int.map(ByteCount.init)
            ?? ClusterSettings().maximumLagOnFailover
        return world.members.contains { member in
            let server = world.fleet[ServerID(member.index)]
            guard member.index != leader.index, !member.isSpare, member.tags.isEmpty, server.phase == .standby,
                let log = server.files?.log
            else { return false }
            return (cluster.sync.isEmpty || cluster.sync.hasStandby(member.name)) && log.timeline == last.timeline
                && log.end.lag(behind: last.end) <= allowed
        }
    }
}
