// Finds primaries that keep accepting writes without a lease although their agent could have stopped them.

import PatroniHA
import PatroniSupport

/// Without a fencer, two servers can accept writes for a while if an agent, a server or a disk is frozen. Otherwise an
/// agent must stop a primary that has no lease.
struct UnleasedPrimaryCheck {
    /// For each member, when its server started accepting writes without a lease while its agent could stop it.
    private var unleasedSince: [Moment?]

    /// More time than a working agent needs: the timeouts of a forced stop and of the preceding HA cycle.
    static let timeout: Duration = .seconds(20)

    init(members: Int) { unleasedSince = Array(repeating: nil, count: members) }

    /// Returns the members that have had enough time to stop their primary.
    mutating func overdueMembers(_ world: World) -> [Int] {
        var found: [Int] = []
        for index in unleasedSince.indices {
            guard world.fleet.acceptsWrites(on: ServerID(index)), couldBeStoppedWithoutLease(world.members[index], world) else {
                unleasedSince[index] = nil
                continue
            }
            let began = unleasedSince[index] ?? world.now
            unleasedSince[index] = began
            if world.now - began > Self.timeout { found.append(index) }
        }
        return found
    }

    /// Returns whether the member has no valid lease and its agent is able to stop the server.
    private func couldBeStoppedWithoutLease(_ member: SimulatedMember, _ world: World) -> Bool {
        guard let life = member.incarnation, !life.isDead, !life.isFrozen, !life.isPaused, !member.isDiskStalled
        else { return false }
        return !life.lease.isValid(at: member.clock.local(world.now))
    }
}
