// Detects lost commits, split-brain and forked timelines in the simulated servers.

import PatroniClusterModel
import PatroniSupport

/// One commit of the application.
package struct ModelCommit: Sendable, Hashable {
    package var promotionID: ModelPromotionID
    package var position: LSN
}

extension ModelPostgresServers {
    /// Returns whether the server accepts writes and would eventually acknowledge them if nothing changed.
    package func canCommit(on id: ServerID) -> Bool {
        let server = servers[id.index]
        guard server.phase == .primary, server.canWriteToDisk else { return false }
        return confirmedLSN(id.index) { isWALReceivedAndConfirmed($0, from: id.index) ? LSN(.max) : .zero } == LSN(.max)
    }

    /// Returns whether commits on this server wait for synchronous standbys. This can be true even if no standby is
    /// currently named.
    package func commitsWaitForStandbys(on id: ServerID) -> Bool { servers[id.index].commitsWaitForStandbys }

    /// Returns whether the server accepts writes. Their commits might still block while waiting for a synchronous
    /// standby.
    package func acceptsWrites(on id: ServerID) -> Bool { servers[id.index].phase == .primary }

    /// Returns the commits that must survive a failover but are missing on server `id`. Promoting that server would
    /// lose them.
    package func lostCommits(on id: ServerID) -> [LostCommits] {
        servers[id.index].files.map { lostCommits(in: $0.wal) } ?? []
    }

    func lostCommits(in log: ModelWAL) -> [LostCommits] {
        var lost: [LostCommits] = []
        for (number, entry) in commitProgressByPromotion.enumerated() where entry.guaranteedDurableLSN > .zero {
            let writer = ModelPromotionID(number)
            guard !log.contains(writer, upTo: entry.guaranteedDurableLSN) else { continue }
            let held = log.branches.last { $0.promotionID == writer }?.end ?? .zero
            lost.append(LostCommits(promotionID: writer, from: held, to: entry.guaranteedDurableLSN))
        }
        return lost
    }

    /// Returns whether server `id` has every commit that the primary `writer` has acknowledged, in any replication mode.
    func hasAcknowledgedCommits(of writer: ModelPromotionID, on id: ServerID) -> Bool {
        let end = commitProgressByPromotion[writer.number].acknowledgedLSN
        return end == .zero || servers[id.index].files?.wal.contains(writer, upTo: end) == true
    }

    /// Stops requiring that the commits acknowledged so far survive a failover, for example after the operator disables
    /// synchronous mode.
    package mutating func withdrawDurabilityGuarantees() {
        for number in commitProgressByPromotion.indices {
            commitProgressByPromotion[number].guaranteedDurableLSN = .zero
        }
        for index in servers.indices { servers[index].hasDurabilityGuarantee = false }
    }

    /// Withdraws the durability guarantee for the commits that server `id` lacks, after an operator has made it the
    /// leader. This includes commits that the former leader acknowledges before it detects the failover.
    package mutating func abandonCommitsMissing(on id: ServerID) {
        guard let log = servers[id.index].files?.wal else { return }
        for number in commitProgressByPromotion.indices
        where ModelPromotionID(number) != servers[id.index].ownPromotionID {
            let held = log.branches.last { $0.promotionID == ModelPromotionID(number) }?.end ?? .zero
            commitProgressByPromotion[number].guaranteedDurableLSN = min(
                commitProgressByPromotion[number].guaranteedDurableLSN, held)
            commitProgressByPromotion[number].isAbandonedByManualFailover = true
        }
    }

    /// Marks the server as a synchronous leader, so that the commits it acknowledges from now on must survive a
    /// failover. Commits on a leader that has not yet noticed that synchronous mode was enabled have no such guarantee.
    package mutating func markAsSynchronousLeader(_ id: ServerID) {
        servers[id.index].hasDurabilityGuarantee = guaranteesDurability
    }

    // MARK: Individual commits

    /// Writes one commit record and returns the commit, which might not be acknowledged yet. Returns nil if the server
    /// cannot accept writes.
    package mutating func commit(on id: ServerID, bytes: UInt64 = 200, at moment: Moment) -> ModelCommit? {
        advance(to: moment)
        guard servers[id.index].phase == .primary, servers[id.index].canWriteToDisk,
            let log = servers[id.index].files?.wal
        else { return nil }
        let position = LSN(log.end.rawValue + bytes)
        appendWAL(to: id.index, upTo: position)
        acknowledgeCommits(on: id.index)
        return ModelCommit(promotionID: log.promotionID, position: position)
    }

    package func isAcknowledged(_ commit: ModelCommit) -> Bool {
        commitProgressByPromotion[commit.promotionID.number].acknowledgedLSN >= commit.position
    }

    package func contains(_ commit: ModelCommit, on id: ServerID) -> Bool {
        servers[id.index].files?.wal.contains(commit.promotionID, upTo: commit.position) ?? false
    }
}
