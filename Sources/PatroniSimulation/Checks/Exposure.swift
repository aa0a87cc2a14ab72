// Finds a primary beside another one that its agent could have stopped.

import PatroniHA
import PatroniSupport

/// Without a fencer two servers may accept writes for a while when an agent, a server or a disk stands still. When none
/// does, an agent stops a primary that must not lead.
struct Exposure {
    /// By member: since when its server has accepted writes without a lease, although its agent could stop it.
    private var since: [Moment?]

    /// More than a working agent needs: the limits of a hard stop and of the turn before it.
    static let patience: Duration = .seconds(20)

    init(members: Int) { since = Array(repeating: nil, count: members) }

    /// The members that have had enough time to stop.
    mutating func look(_ world: World) -> [Int] {
        var found: [Int] = []
        for index in since.indices {
            guard world.fleet.acceptsWrites(on: ServerID(index)), isExposed(world.members[index], world) else {
                since[index] = nil
                continue
            }
            let began = since[index] ?? world.now
            since[index] = began
            if world.now - began > Self.patience { found.append(index) }
        }
        return found
    }

    /// Whether a server that accepts writes does so without a lease, although its agent could stop it.
    private func isExposed(_ member: SimulatedMember, _ world: World) -> Bool {
        guard let life = member.life, !life.isDead, !life.isFrozen, !life.isPaused, !member.isDiskStalled
        else { return false }
        return !life.lease.isValid(at: member.clock.local(world.now))
    }
}
