// Simulates a cloned host: a spare host boots from a copy of the leader's disk and uses the leader's member name and
// addresses.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension SimulationWorld {
    /// Boots the spare host from a copy of the leader's disk. Both hosts then have the same member name, but requests
    /// and replication connections for that name reach only the original.
    func bootClone(of original: Int, offline: Duration) {
        guard let spare = members.firstIndex(where: \.isReservedForClone),
            dcs.cluster.leaderName == members[original].name,
            postgresServers[ServerID(original)].files != nil
        else { return }
        postgresServers.copyDisk(of: ServerID(original), to: ServerID(spare), at: now)
        members[spare].copyDisk(of: members[original])
        start(PlannedFault(fault: .dcsPartition(spare), start: now - startMoment, duration: offline))
        startAgent(spare)
    }

    /// Whether the member is a clone whose original has lost both its lease and its primary. The lock keeps its name if the
    /// clone has renewed it in the meantime.
    func isCloneReplacingOriginal(_ index: Int) -> Bool {
        guard members[index].isReservedForClone, !plan.keepsClonedHostRunning else { return false }
        let original = members[members[index].configurationOwnerIndex]
        return original.agentProcess?.lease.isValid(at: original.clock.localTime(atGlobal: now)) != true
            && (original.isSuspended || !postgresServers.acceptsWrites(on: ServerID(original.index)))
    }

    /// Powers off the cloned host when the fault ends or the original host loses the leader lock. Letting the clone
    /// replace a failed member would be a restore from a snapshot, which can lose commits.
    func powerOffClone() {
        guard let spare = members.firstIndex(where: { $0.isReservedForClone && $0.isAgentEnabled }) else { return }
        members[spare].isAgentEnabled = false
        if let life = members[spare].agentProcess { kill(life) }
        killServer(spare)
    }
}

extension ModelPostgresServers {
    fileprivate mutating func copyDisk(of original: ServerID, to copy: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[copy.index].files = servers[original.index].files
    }
}

extension SimulatedMember {
    /// Copies the original member's configuration and persistent state. The lease file is not copied, because it is
    /// valid for only one boot of one host.
    fileprivate mutating func copyDisk(of original: SimulatedMember) {
        (configurationOwnerIndex, tags, seal) = (original.index, original.tags, original.seal)
        (savedConfiguration, hasHadOtherMembers) = (original.savedConfiguration, original.hasHadOtherMembers)
        isAgentEnabled = true
    }
}
