// A spare host boots from a copy of the leader's disk, with its name and its published addresses.

import PatroniClusterModel
import PatroniSupport

extension World {
    /// Requests and replication connections for the shared name reach the original only.
    func bootClone(of original: Int, offline: Duration) {
        guard let spare = members.firstIndex(where: \.isSpare), dcs.cluster.leaderName == members[original].name,
            fleet[ServerID(original)].files != nil
        else { return }
        fleet.copyDisk(of: ServerID(original), to: ServerID(spare), at: now)
        members[spare].copyDisk(of: members[original])
        start(PlannedFault(fault: .dcsPartition(spare), start: now - startMoment, duration: offline))
        startAgent(spare)
    }

    /// The clone is powered off when the fault ends, and when the original loses the leader lock: a copy that replaces a
    /// failed member is a restore from a snapshot, for which no commit is guaranteed.
    func powerOffClone() {
        guard let spare = members.firstIndex(where: { $0.isSpare && $0.isAgentEnabled }) else { return }
        members[spare].isAgentEnabled = false
        if let life = members[spare].incarnation { kill(life) }
        killServer(spare)
    }
}

extension ModelFleet {
    fileprivate mutating func copyDisk(of original: ServerID, to copy: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[copy.index].files = servers[original.index].files
    }
}

extension SimulatedMember {
    /// The lease file is not copied, because it is valid for one boot of one host only.
    fileprivate mutating func copyDisk(of original: SimulatedMember) {
        (configuredAs, tags, seal) = (original.index, original.tags, original.seal)
        (savedConfiguration, hasHadOtherMembers) = (original.savedConfiguration, original.hasHadOtherMembers)
        isAgentEnabled = true
    }
}
