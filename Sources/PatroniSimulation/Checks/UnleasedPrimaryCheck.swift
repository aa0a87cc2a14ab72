// Finds primaries that keep accepting writes without a lease although their agent could have stopped them.

import PatroniHA
import PatroniSupport

/// Checks that a working agent stops a primary that has no lease. The exception is a cluster without a fencer in which
/// an agent, a server or a disk is frozen: two servers can then accept writes for a while.
struct UnleasedPrimaryCheck {
    /// For each member, the time since which its server has accepted writes without a lease despite a working agent.
    private var unleasedSince: [Moment?]

    /// How long a primary is allowed to accept writes without a lease. This exceeds the timeouts of one HA cycle and a
    /// forced stop combined.
    static let maximumTimeWithoutLease: Duration = .seconds(20)

    init(members: Int) { unleasedSince = Array(repeating: nil, count: members) }

    /// Returns the indexes of the members whose primary has accepted writes without a lease for longer than
    /// `maximumTimeWithoutLease`.
    mutating func membersOverdueToStopPrimary(_ world: SimulationWorld) -> [Int] {
        var found: [Int] = []
        for index in unleasedSince.indices {
            guard world.postgresServers.acceptsWrites(on: ServerID(index)),
                lacksLeaseWithWorkingAgent(world.members[index], world)
            else {
                unleasedSince[index] = nil
                continue
            }
            let began = unleasedSince[index] ?? world.now
            unleasedSince[index] = began
            if world.now - began > Self.maximumTimeWithoutLease { found.append(index) }
        }
        return found
    }

    /// Returns whether the member has no valid lease and its agent is able to stop the server.
    private func lacksLeaseWithWorkingAgent(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        guard let life = member.agentProcess, !life.isDead, !life.isFrozen, !life.isInMaintenanceMode,
            !member.isDiskStalled
        else { return false }
        return !life.lease.isValid(at: member.clock.localTime(atGlobal: world.now))
    }
}
