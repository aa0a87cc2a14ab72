// The definition of a healthy cluster, which every simulation run must reach after its faults have ended.

import PatroniClusterModel
import PatroniSupport

enum ClusterHealth {
    /// Returns why the cluster is unhealthy, or nil if there is a leader and all other members replicate from it.
    static func problem(in world: SimulationWorld) -> String? {
        world.postgresServers.advance(to: world.now)
        guard let leader = world.dcs.cluster.leader?.name, let primary = world.postgresServers.server(named: leader)
        else {
            return "no member holds the leader lock"
        }
        if let problem = leaderProblem(of: primary, named: leader, in: world) { return problem }
        for member in world.members where ServerID(member.index) != primary && !member.isReservedForClone {
            guard member.agentProcess != nil else { return "\(member.name)'s agent has exited" }
            guard case .running(let server) = world.postgresServers.status(of: ServerID(member.index)),
                let standby = server.standby
            else {
                return "\(member.name) is not a running replica: \(world.postgresServers[ServerID(member.index)].phase)"
            }
            if hasDivergedInArchiveFedCluster(member, from: primary, in: world) { continue }
            guard standby.isStreaming else {
                return "\(member.name) is not streaming: \(server.timeline.map { "timeline \($0)" } ?? "")"
            }
            guard server.timeline == world.postgresServers[primary].files?.wal.timeline else {
                return "\(member.name) is on a different timeline than \(leader)"
            }
        }
        return nil
    }

    /// Returns why the leader is unhealthy, or nil if it is healthy. The leader must be a primary or, in a standby
    /// cluster, must stream from the other site.
    private static func leaderProblem(of leader: ServerID, named name: MemberName, in world: SimulationWorld) -> String?
    {
        guard let source = world.standbyCluster else {
            guard world.postgresServers.acceptsWrites(on: leader) else {
                return "\(name) is the leader but does not accept writes"
            }
            return world.postgresServers.canCommit(on: leader) ? nil : "commits on \(name) are never acknowledged"
        }
        guard let standby = world.postgresServers.status(of: leader).running?.standby else {
            return "\(name) is the standby leader but is not a running replica: \(world.postgresServers[leader].phase)"
        }
        guard source.hasRemoteServer else { return nil }
        return standby.isStreaming && world.postgresServers[leader].upstream == world.remoteSiteServer
            ? nil : "\(name) is the standby leader but is not streaming from the remote site"
    }

    /// Returns whether the standby cluster is fed from a WAL archive and the member has WAL that the standby leader
    /// lacks. The member cannot compare its WAL with an archive, so it waits until the operator decides which data to
    /// keep.
    private static func hasDivergedInArchiveFedCluster(
        _ member: SimulatedMember, from leader: ServerID, in world: SimulationWorld
    ) -> Bool {
        guard world.standbyCluster?.hasRemoteServer == false, let theirs = world.postgresServers[leader].files?.wal,
            let own = world.postgresServers[ServerID(member.index)].files?.wal
        else { return false }
        return !own.isPrefix(of: theirs)
    }
}
