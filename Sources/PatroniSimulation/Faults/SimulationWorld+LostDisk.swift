// A member loses its disk, and can be rebuilt from the backup repository.

import PatroniClusterModel
import PatroniSupport

extension SimulationWorld {
    func backUpToRepository(_ member: Int) {
        guard postgresServers.acceptsWrites(on: ServerID(member)) else { return }
        repositoryBackup = try? postgresServers.baseBackup(of: ServerID(member), for: ServerID(member), at: now)
    }

    /// Empties the disk of a node that is down, unless there is no backup to rebuild the cluster from.
    func loseDisk(_ member: Int) {
        guard repositoryBackup != nil else { return }
        try? postgresServers.removeData(on: ServerID(member), at: now)
        members[member].removeStateFiles()
        members[member].hasHadOtherMembers = false
        postgresServers.withdrawGuaranteesWithoutCopy()
    }

    /// Requests a manual failover to the most advanced member if the DCS does not show that any remaining copy is recent
    /// enough. Only an operator can accept the possible loss.
    func failOverIfLostDiskLeftNoCandidate() {
        postgresServers.advance(to: now)
        guard dcs.cluster.leader == nil, !OutageCheck.hasCandidate(among: members, self) else { return }
        func progress(_ member: Int) -> (Timeline, LSN) {
            let server = postgresServers[ServerID(member)]
            return (server.files?.wal.timeline ?? Timeline(1), server.walEnd)
        }
        if let best = members.indices.max(by: { progress($0) < progress($1) }) { execute(.failover(to: best)) }
    }

    /// A primary that was restored from the repository has no WAL from before its backup, and the model has no archive.
    func reinitializeReplicasOlderThanRestoredPrimary() {
        guard let start = repositoryBackup?.checkpoint, let leader = dcs.cluster.leader?.name,
            let primary = postgresServers.server(named: leader), postgresServers[primary].oldestRetainedLSN == start
        else { return }
        for member in members.indices where postgresServers[ServerID(member)].files?.wal.end ?? start < start {
            execute(.reinitialize(member, force: false))
        }
    }
}

extension ModelPostgresServers {
    /// Stops requiring the commits that no server has any more.
    fileprivate mutating func withdrawGuaranteesWithoutCopy() {
        let branches = servers.flatMap { $0.files?.wal.branches ?? [] }
        for number in commitProgressByPromotion.indices {
            let held = branches.filter { $0.promotionID.number == number }.map(\.end).max() ?? .zero
            commitProgressByPromotion[number].guaranteedDurableLSN = min(
                commitProgressByPromotion[number].guaranteedDurableLSN, held)
        }
    }
}
