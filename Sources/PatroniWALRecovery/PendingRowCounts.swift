// The row counts of transactions and subtransactions that are still open.

import PatroniWAL

/// The row counts of open transactions, stored compactly. A transaction can have millions of subtransactions, but most
/// of them have identical counts. Each distinct set of counts is therefore stored once, and a subtransaction stores
/// only the index of its set.
struct PendingRowCounts {
    typealias Counts = [RelationFile: RowCounts]

    private struct SharedCounts {
        var counts: Counts
        var referenceCount = 0
    }

    /// The ID and row counts of the transaction that made the latest change. Its counts move to `sharedCounts` when
    /// another transaction makes a change.
    private var activeTransaction: (xid: UInt32, counts: Counts) = (0, [:])
    private var sharedCounts: [SharedCounts] = []
    private var indexByCounts: [Counts: UInt32] = [:]
    private var freeIndices: [UInt32] = []
    private var sharedCountsIndexByXID: [UInt32: UInt32] = [:]

    mutating func add(_ counts: RowCounts, in file: RelationFile, by xid: UInt32) {
        if xid != activeTransaction.xid {
            saveActiveTransactionCounts()
            activeTransaction = (xid, takeStoredCounts(of: xid))
        }
        activeTransaction.counts[file, default: RowCounts()] += counts
    }

    /// Removes the given transactions and returns the sum of their row counts for each relation file.
    mutating func remove(_ xids: [UInt32]) -> Counts {
        var total = Counts()
        for xid in xids {
            let counts = xid == activeTransaction.xid ? activeTransaction.counts : takeStoredCounts(of: xid)
            if xid == activeTransaction.xid { activeTransaction = (0, [:]) }
            for (file, counts) in counts { total[file, default: RowCounts()] += counts }
        }
        return total
    }

    private mutating func saveActiveTransactionCounts() {
        if activeTransaction.counts.isEmpty { return }
        let index = indexByCounts[activeTransaction.counts] ?? freeIndices.popLast() ?? UInt32(sharedCounts.count)
        if index == sharedCounts.count { sharedCounts.append(SharedCounts(counts: [:])) }
        sharedCounts[Int(index)].counts = activeTransaction.counts
        sharedCounts[Int(index)].referenceCount += 1
        (indexByCounts[activeTransaction.counts], sharedCountsIndexByXID[activeTransaction.xid]) = (index, index)
    }

    private mutating func takeStoredCounts(of xid: UInt32) -> Counts {
        guard let index = sharedCountsIndexByXID.removeValue(forKey: xid) else { return [:] }
        let pattern = sharedCounts[Int(index)]
        sharedCounts[Int(index)].referenceCount -= 1
        if pattern.referenceCount == 1 {
            indexByCounts[pattern.counts] = nil
            freeIndices.append(index)
        }
        return pattern.counts
    }
}
