// The row counts of transactions and subtransactions that are still open.

import PatroniWAL

/// A transaction can have millions of subtransactions, which usually repeat a few patterns of counts. Each
/// subtransaction therefore stores only a dictionary entry that refers to a shared pattern.
struct PendingRowCounts {
    typealias Counts = [RelationFile: RowCounts]

    private struct Pattern {
        var counts: Counts
        var referenceCount = 0
    }

    /// The transaction of the latest change, whose counts are not in `patterns`.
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

    /// Removes the transactions and returns their sum.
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
