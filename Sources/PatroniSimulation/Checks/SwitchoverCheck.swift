// Checks that a switchover loses no commit, in any replication mode.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

/// Invariant 13: if a primary releases the leader lock for a switchover, the next holder has every commit that the primary
/// has acknowledged. After `ttl` without a leader, or if an operator replaces the request, a normal failover is allowed.
struct SwitchoverCheck {
    private struct Switchover {
        var agent: SimulatedAgentProcess
        var writer: ModelPromotionID
        var deadline: Moment?
    }

    private var switchover: Switchover?

    mutating func recordDecision(_ decision: Decision, of agent: SimulatedAgentProcess, _ world: SimulationWorld) {
        switch decision {
        case .act(.startJob(.demote(.graceful(let request))), _):
            let server = world.postgresServers[ServerID(agent.memberIndex)]
            guard request.isSwitchover, server.phase == .primary, let writer = server.ownPromotionID else { return }
            switchover = Switchover(agent: agent, writer: writer)
        // The switchover has been cancelled, so a later release of the lock has another reason.
        case .act(.startJob, _), .act(.releaseLeaderLock, _):
            if switchover?.agent === agent, switchover?.deadline == nil { switchover = nil }
        default: break
        }
    }

    mutating func recordRelease(by member: Int, _ world: SimulationWorld) {
        guard let agent = switchover?.agent, agent === world.members[member].agentProcess else { return }
        switchover?.deadline = world.now + agent.dcsTimings.ttl * 9 / 10
    }

    mutating func failoverRequestChanged(_ request: FailoverRequest?) {
        if request?.isSwitchover != true { switchover = nil }
    }

    /// Returns the violation, if any.
    mutating func leaderChanged(to leader: MemberName, _ world: SimulationWorld) -> String? {
        guard let switchover, let deadline = switchover.deadline else { return nil }
        self.switchover = nil
        world.postgresServers.advance(to: world.now)
        guard world.now < deadline, let server = world.postgresServers.server(named: leader),
            !world.postgresServers.hasAcknowledgedCommits(of: switchover.writer, on: server)
        else { return nil }
        return "\(leader) takes over in a switchover but lacks acknowledged commits"
    }
}
