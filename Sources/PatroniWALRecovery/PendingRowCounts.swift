// The row counts of transactions and subtransactions that are still open.

import PatroniWAL

/// The row counts of open transactions, stored compactly. A transaction can have millions of subtransactions, but most
/// of them have identical counts. Each distinct set of counts (a pattern) is therefore stored once, and a
/// subtransaction stores only the index of its pattern.
struct PendingRowCounts {
    typealias Counts = [RelationFile: RowCounts]

    private struct Pattern {
        var counts: Counts
        var referenceCount = 0
    }

    /// The ID and row counts of the transaction that made the latest change. Its counts move to `patterns` when another
    /// transaction makes a change.
    private var active: (xid: UInt32, counts: Counts) = (0, [:])
    private var patterns: [Pattern] = []
    private var indices: [Counts: UInt32] = [:]
    private var freeIndices: [UInt32] = []
    private var patternIndexByXID: [UInt32: UInt32] = [:]

    mutating func add(_ counts: RowCounts, in file: RelationFile, by xid: UInt32) {
        if xid != active.xid {
            parkActive()
            active = (xid, unpark(xid))
        }
        active.counts[file, default: RowCounts()] += counts
    }

    /// Removes the given transactions and returns the sum of their row counts for each relation file.
    mutating func remove(_ xids: [UInt32]) -> Counts {
        var total = Counts()
        for xid in xids {
            let counts = xid == active.xid ? active.counts : unpark(xid)
            if xid == active.xid { active = (0, [:]) }
            for (file, counts) in counts { total[file, default: RowCounts()] += counts }
        }
        return total
    }

    private mutating func parkActive() {
        if active.counts.isEmpty { return }
        let index = indices[active.counts] ?? freeIndices.popLast() ?? UInt32(patterns.count)
        if index == patterns.count { patterns.append(Pattern(counts: [:])) }
        patterns[Int(index)].counts = active.counts
        patterns[Int(index)].referenceCount += 1
        (indices[active.counts], patternIndexByXID[active.xid]) = (index, index)
    }

    private mutating func unpark(_ xid: UInt32) -> Counts {
        guard let index = patternIndexByXID.removeValue(forKey: xid) else { return [:] }
        let pattern = patterns[Int(index)]
        patterns[Int(index)].referenceCount -= 1
        if pattern.referenceCount == 1 {
            indices[pattern.counts] = nil
            freeIndices.append(index)
        }
        return pattern.counts
    }
}
