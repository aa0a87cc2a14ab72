// Stores the decoded changes of all transactions in WAL order, until their commit records arrive.

import PatroniWAL

/// Append-only temporary storage.
package protocol SpoolStorage {
    func append(_ bytes: [UInt8]) throws(SpoolError)
    /// Returns exactly `count` bytes.
    func read(from offset: Int, count: Int) throws(SpoolError) -> [UInt8]
}

package struct SpoolError: Error, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// The header of one change in the spool, which identifies the affected database and relation. The change's SQL text is
/// stored after the header.
struct SpoolEntry {
    enum Effect: UInt8 {
        /// The change affects rows of the relation. If `relation` is zero, no later transaction can depend on the
        /// change.
        case changesRows
        /// The change affects the definition of the relation, or another catalog object if `relation` is zero.
        case changesDefinition
        /// The change can affect anything in the database.
        case unknown
    }

    var database: UInt32
    var relation: UInt32 = 0
    var effect = Effect.changesRows
    var problem: ReplayObstacle?
}

/// Temporary storage for decoded changes, in WAL order. Its memory use is independent of the number and size of
/// transactions, because it keeps no state per transaction. To find the entries of a transaction, it scans forward from
/// the earliest offset at which the transaction ID can appear.
struct ChangeSpool {
    private static let headerSize = 18
    private static let bufferLimit = 4 << 20
    private static let readCacheSize = 256 << 10
    private static let maximumScanIndexEntries = 1 << 16

    private let storage: any SpoolStorage
    private var storedSize = 0
    /// The most recent entries, which have not been written to `storage` yet. They start at the offset `storedSize`.
    private var buffer: [UInt8] = []
    private var readCache: (start: Int, bytes: [UInt8]) = (0, [])
    /// Starting points for scans. Each element guarantees that all spool entries before `offset` have transaction IDs
    /// of at most `highestXID`. Removing an element is safe and only makes scans longer.
    private var scanIndex: [(highestXID: UInt32, offset: Int)] = []
    private var highestXID: UInt32?

    init(_ storage: any SpoolStorage) { self.storage = storage }

    private var size: Int { storedSize + buffer.count }

    mutating func append(_ entry: SpoolEntry, text: String = "", by xid: UInt32) throws(SpoolError) {
        if highestXID.map({ RunningTransactions.isXID($0, before: xid) }) ?? true {
            if let highestXID { scanIndex.append((highestXID, size)) }
            if scanIndex.count > Self.maximumScanIndexEntries {
                scanIndex = stride(from: 0, to: scanIndex.count, by: 2).map { scanIndex[$0] }
            }
            highestXID = xid
        }
        for word in [xid, UInt32(text.utf8.count), entry.database, entry.relation] {
            withUnsafeBytes(of: word.littleEndian) { buffer += $0 }
        }
        buffer += [entry.effect.rawValue, entry.problem?.rawValue ?? 0]
        buffer += text.utf8
        guard buffer.count > Self.bufferLimit else { return }
        try storage.append(buffer)
        (storedSize, buffer) = (size, [])
    }

    /// Visits the entries of a transaction and its committed subtransactions in WAL order.
    ///
    /// - Parameter progress: Called regularly during a long scan.
    mutating func forEachEntry(
        of end: TransactionEndRecord, readsText: Bool, progress: () -> Void, _ visit: (SpoolEntry, [UInt8]) -> Void
    ) throws(SpoolError) {
        let top = end.xid
        guard let highestXID, !RunningTransactions.isXID(highestXID, before: top) else { return }
        let members = ([0] + end.subtransactions.map { $0 &- top }).sorted()
        let next = Self.firstIndex(scanIndex.count) {
            !RunningTransactions.isXID(scanIndex[$0].highestXID, before: top)
        }
        var offset = next == 0 ? 0 : scanIndex[next - 1].offset
        var count = 0
        while offset < size {
            var header = ByteCursor(try read(from: offset, count: Self.headerSize))
            let (distance, length) = (header.next(UInt32.self) &- top, Int(header.next(UInt32.self)))
            offset += Self.headerSize + length
            count += 1
            if count % 4096 == 0 { progress() }
            let index = Self.firstIndex(members.count) { members[$0] >= distance }
            guard index < members.count, members[index] == distance else { continue }
            let entry = SpoolEntry(
                database: header.next(UInt32.self), relation: header.next(UInt32.self),
                effect: SpoolEntry.Effect(rawValue: header.next(UInt8.self)) ?? .unknown,
                problem: ReplayObstacle(rawValue: header.next(UInt8.self)))
            visit(entry, readsText ? try read(from: offset - length, count: length) : [])
        }
    }

    /// Reads spooled bytes. An entry is always entirely in the storage or entirely in the buffer.
    private mutating func read(from offset: Int, count: Int) throws(SpoolError) -> [UInt8] {
        if offset >= storedSize { return Array(buffer[offset - storedSize..<offset - storedSize + count]) }
        if count > Self.readCacheSize { return try storage.read(from: offset, count: count) }
        if offset < readCache.start || offset + count > readCache.start + readCache.bytes.count {
            readCache = (offset, try storage.read(from: offset, count: min(Self.readCacheSize, storedSize - offset)))
        }
        return Array(readCache.bytes[offset - readCache.start..<offset - readCache.start + count])
    }

    /// Returns the first index at which a monotonic predicate holds, or `count` if there is none. It uses binary
    /// search.
    private static func firstIndex(_ count: Int, where predicate: (Int) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if predicate(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
