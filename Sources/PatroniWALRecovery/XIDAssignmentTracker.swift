// Tracks transaction ID assignment in a sequence of WAL records.

import PatroniClusterModel
import PatroniWAL

struct XIDAssignmentTracker {
    /// Transactions with this ID or a later one began after the first observed record.
    private var firstFullyObservedXID: UInt32?
    /// A lower bound for the transaction IDs that the new primary assigned after its promotion. The value is one more
    /// than the highest ID in the WAL before the divergence, because the new primary has replayed that WAL.
    private(set) var firstXIDAfterDivergence: UInt32?

    mutating func observe(_ record: WALRecord, _ format: WALFormat, fork: LSN) {
        let running = RunningTransactions(record, format)
        let afterShutdown = record.nextXIDAtShutdown(format)
        firstFullyObservedXID = firstFullyObservedXID ?? running?.nextXID ?? afterShutdown
        guard record.startLSN < fork else { return }
        if record.xid != 0 { raiseFirstXIDAfterDivergence(to: record.xid &+ 1) }
        if let next = running.map({ $0.latestCompletedXID &+ 1 }) ?? afterShutdown {
            raiseFirstXIDAfterDivergence(to: next)
        }
    }

    /// Returns whether every record of the transaction was observed, provided that the WAL had no gap.
    func hasObservedAllRecords(of xid: UInt32) -> Bool {
        firstFullyObservedXID.map { !RunningTransactions.isXID(xid, before: $0) } ?? false
    }

    private mutating func raiseFirstXIDAfterDivergence(to next: UInt32) {
        // IDs 0 to 2 are reserved and are skipped at wraparound.
        if firstXIDAfterDivergence.map({ RunningTransactions.isXID($0, before: next) }) ?? true {
            firstXIDAfterDivergence = max(next, 3)
        }
    }
}

extension WALRecord {
    package var isShutdownCheckpoint: Bool { resourceManager == ResourceManagerID.xlog && info & 0xF0 == 0x00 }

    /// Returns the next transaction ID from a shutdown checkpoint record, or nil for other records. Only PostgreSQL 13
    /// to 18 are supported, in which `nextXid` has the same offset.
    fileprivate func nextXIDAtShutdown(_ format: WALFormat) -> UInt32? {
        guard isShutdownCheckpoint, format.majorVersion <= 18, let main = parts(format)?.mainData else { return nil }
        var cursor = ByteCursor(bytes, main)
        cursor.skip(24)
        let next = cursor.next(UInt32.self)
        return cursor.hasOverrun ? nil : next
    }
}
