// The definition of a healthy cluster, which every history must reach after its faults have ended.

import PatroniClusterModel
import PatroniSupport

enum ClusterHealth {
    /// Returns why the cluster is unhealthy, or nil if there is a leader and all other members replicate from it.
    static func problem(in world: World) -> String? {
        world.fleet.advance(to: world.now)
        guard let leader = world.dcs.cluster.leader?.name, let primary = world.fleet.server(named: leader) else {
            return "nobody holds the leader key"
        }
        if let problem = problem(with: primary, called: leader, world) { return problem }
        for member in world.members where ServerID(member.index) != primary && !member.isSpare {
            guard member.incarnation != nil else { return "\(member.name)'s agent has ended" }
            guard case .running(let server) = world.fleet.status(of: ServerID(member.index)),
                let standby = server.standby
            else { return "\(member.name) is no running standby: \(world.fleet[ServerID(member.index)].phase)" }
            if hasDivergedFromArchive(member, primary, world) { continue }
            guard standby.isStreaming else {
                return "\(member.name) does not stream: \(server.timeline.map { "timeline \($0)" } ?? "")"
            }
            guard server.timeline == world.fleet[primary].files?.wal.timeline else {
                return "\(member.name) is on another timeline than \(leader)"
            }
        }
        return nil
    }

    /// Returns why the leader is unhealthy, or nil if it is healthy. The leader must be a primary or, in a standby
    /// cluster, must stream from the other site.
    private static func problem(with leader: ServerID, called name: MemberName, _ world: World) -> String? {
        guard let source = world.standbyCluster else {
            guard world.fleet.acceptsWrites(on: leader) else { return "\(name) leads, but accepts no writes" }
            return world.fleet.canCommit(on: leader) ? nil : "commits on \(name) are never acknowledged"
        }
        guard let standby = world.fleet.status(of: leader).running?.standby else {
            return "\(name) leads a standby cluster, and is no running standby: \(world.fleet[leader].phase)"
        }
        guard source.hasServer else { return nil }
        return standby.isStreaming && world.fleet[leader].upstream == world.remote
            ? nil : "\(name) leads a standby cluster, and does not stream from the other site"
    }

    /// Returns whether the standby cluster is fed from a WAL archive and the member has WAL that the standby leader
    /// lacks. The member cannot compare its WAL with an archive, so it waits until the operator decides which data to
    /// keep.
    private static func hasDivergedFromArchive(_ member: SimulatedMember, _ leader: ServerID, _ world: World) -> Bool {
        guard world.standbyCluster?.hasServer == false, let theirs = world.fleet[leader].files?.wal,
            let own = world.fleet[ServerID(member.index)].files?.wal
        else { return false }
        return !own.isPrefix(of: theirs)
    }
}
