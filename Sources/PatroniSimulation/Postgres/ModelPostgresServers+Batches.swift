// Models transactions with more than 64 subtransactions, which keep a restarted replica from accepting connections.

import PatroniClusterModel
import PatroniSupport

/// The range of one primary's WAL in which every snapshot of the running transactions has overflowed. The model assumes a
/// checkpoint at its start, and a restartpoint on every replica that has received that checkpoint.
struct ModelBatch: Sendable {
    var writer: ModelPromotionID
    var start: LSN
    /// The end of the first record that shows no running batch. It stays nil if the primary never writes one.
    var end: LSN?
}

extension ModelPostgresServers {
    /// Begins or commits a batch. Does nothing unless the server is a primary that can write.
    package mutating func setBatchRunning(_ isRunning: Bool, on id: ServerID, at moment: Moment) {
        advance(to: moment)
        let index = id.index
        guard servers[index].phase == .primary, let wal = servers[index].files?.wal, endsInBatch(index) != isRunning
        else { return }
        if isRunning {
            if checkpoint(id, at: moment) { batches.append(ModelBatch(writer: wal.promotionID, start: wal.end)) }
        } else {
            appendWAL(to: index, upTo: LSN(wal.end.rawValue + Self.checkpointRecordSize))
            closeBatch(index)
        }
    }

    /// Ends the server's batch at the current end of its WAL.
    mutating func closeBatch(_ index: Int) {
        guard let writer = servers[index].files?.wal.promotionID,
            let open = batches.firstIndex(where: { $0.writer == writer && $0.end == nil })
        else { return }
        batches[open].end = servers[index].walEnd
    }

    /// Returns whether a replica that starts with this server's WAL finds no complete snapshot in it.
    func endsInBatch(_ index: Int) -> Bool {
        guard !batches.isEmpty, let branch = servers[index].files?.wal.currentBranch else { return false }
        return batches.contains {
            $0.writer == branch.promotionID && $0.start < branch.end && branch.end < $0.end ?? LSN(.max)
        }
    }
}
