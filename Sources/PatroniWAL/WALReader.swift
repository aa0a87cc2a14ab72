// Reads WAL records sequentially across pages and segment files, up to the first invalid record.

import PatroniClusterModel

/// A source of WAL bytes.
package protocol WALSource {
    /// Returns up to `count` bytes starting at `position`. It returns fewer at the end of a file, and none if the file
    /// is missing.
    func bytes(from position: LSN, count: Int) -> [UInt8]
}

package struct WALReader {
    package let format: WALFormat
    /// The LSN at which the next record is expected. After the last record, it is the end of the WAL.
    package private(set) var position: LSN
    private let pageSize: UInt64
    private let segmentSize: UInt64
    private let source: any WALSource
    private var readBuffer: [UInt8] = []
    private var readBufferStartLSN: UInt64 = 0
    private var previousRecordStart: UInt64?

    private static let readBufferSize = 1 << 20
    /// An upper bound that keeps LSN arithmetic from overflowing. No server writes this much WAL.
    private static let maximumPosition = UInt64.max - (1 << 33)

    /// Creates a reader at `start`, which must be the start of a record.
    package init(_ header: WALFileHeader, _ source: any WALSource, from start: LSN) {
        format = header.format
        pageSize = header.pageSize
        segmentSize = header.segmentSize
        self.source = source
        position = start
    }

    /// Creates a reader at the first record at or after the given page boundary. Returns nil if that segment has no
    /// such record.
    package init?(_ header: WALFileHeader, _ source: any WALSource, firstAfter lsn: LSN) {
        self.init(header, source, from: lsn)
        guard lsn.rawValue < Self.maximumPosition else { return nil }
        let end = (lsn.rawValue / segmentSize + 1) * segmentSize
        for address in stride(from: lsn.rawValue, to: end, by: Int(pageSize)) {
            guard let page = readPageHeader(at: address) else { return nil }
            guard let offset = firstRecordOffset(in: page) else { continue }
            position = LSN(address + offset)
            return
        }
        return nil
    }

    /// Returns the next record, or nil if there is no valid record at ``position``. Nil means that the WAL ends here or
    /// is damaged. To continue after damage, see ``skipGap(before:)``.
    package mutating func next() -> WALRecord? {
        var lsn = position.rawValue
        while true {
            switch assembleRecord(at: &lsn) {
            case .invalid: return nil
            case .abortedContinuationRecord: continue
            case .record(let record):
                guard previousRecordStart.map({ $0 == record.previousRecordStart }) ?? true else { return nil }
                previousRecordStart = record.startLSN.rawValue
                lsn = Self.aligned(lsn)
                // After a segment switch, the rest of the file is unused.
                if record.isSegmentSwitch { lsn = (lsn + segmentSize - 1) / segmentSize * segmentSize }
                position = LSN(lsn)
                return record
            }
        }
    }

    /// Returns whether a record begins at ``position``, and is too long to end at or before `end`.
    package mutating func isNextRecordIncomplete(at end: LSN) -> Bool {
        var start = position.rawValue
        if start % pageSize == 0 { start += readPageHeader(at: start)?.length ?? 0 }
        guard start < end.rawValue, var cursor = read(start, 4).map({ ByteCursor($0) }) else { return false }
        let pageHeaders = ((end.rawValue - 1) / pageSize - start / pageSize) * 24
        return start + pageHeaders + UInt64(cursor.next(UInt32.self)) > end.rawValue
    }

    /// Returns the LSN up to which the pages of the record at ``position`` exist, or ``position`` if no record begins there.
    package mutating func endOfWrittenPart() -> LSN {
        var lsn = position.rawValue
        _ = assembleRecord(at: &lsn)
        return LSN(lsn)
    }

    /// Skips damaged or missing WAL by moving to the next page whose first record is valid. Returns false, without
    /// moving, if no such page begins before `limit`.
    package mutating func skipGap(before limit: LSN) -> Bool {
        guard position.rawValue < Self.maximumPosition else { return false }
        let first = (position.rawValue / pageSize + 1) * pageSize
        for address in stride(from: first, to: limit.rawValue, by: Int(pageSize)) {
            guard let page = readPageHeader(at: address), let offset = firstRecordOffset(in: page) else { continue }
            var lsn = address + offset
            guard case .record = assembleRecord(at: &lsn) else { continue }
            (position, previousRecordStart) = (LSN(address + offset), nil)
            return true
        }
        return false
    }

    private enum AssemblyResult {
        case record(WALRecord)
        /// A crash left the record incomplete. After recovery, PostgreSQL wrote new WAL on the page where the record
        /// should have continued.
        case abortedContinuationRecord
        case invalid
    }

    /// Reads the record at the given LSN, skipping the page headers inside it, and advances the LSN to where reading
    /// continues.
    private mutating func assembleRecord(at lsn: inout UInt64) -> AssemblyResult {
        if lsn % pageSize == 0 {
            guard let page = readPageHeader(at: lsn), !page.startsWithContinuation else { return .invalid }
            lsn += page.length
        }
        guard let first = read(lsn, 4) else { return .invalid }
        var cursor = ByteCursor(first)
        guard var buffer = RecordBuffer(length: Int(cursor.next(UInt32.self))) else { return .invalid }
        let start = LSN(lsn)
        while true {
            let count = min(Int(pageSize - lsn % pageSize), buffer.missingByteCount)
            guard let part = read(lsn, count) else { return .invalid }
            buffer.append(part)
            lsn += UInt64(count)
            if buffer.missingByteCount == 0 {
                return buffer.verifiedRecord(startingAt: start).map(AssemblyResult.record) ?? .invalid
            }
            guard let page = readPageHeader(at: lsn) else { return .invalid }
            if page.overwritesContinuation { return .abortedContinuationRecord }
            guard page.startsWithContinuation, Int(page.remainingLength) == buffer.missingByteCount else {
                return .invalid
            }
            lsn += page.length
        }
    }

    /// Returns the offset of the first record that starts on the page, or nil if the remainder of an earlier record
    /// fills it.
    private func firstRecordOffset(in page: PageHeader) -> UInt64? {
        let used = page.length + UInt64(page.startsWithContinuation ? page.remainingLength : 0)
        return Self.aligned(used) < pageSize ? Self.aligned(used) : nil
    }

    private struct PageHeader {
        var length: UInt64
        /// Whether the page begins with the continuation of a record.
        var startsWithContinuation: Bool
        /// The number of bytes that remain of the record that continues from the previous page.
        var remainingLength: UInt32
        /// `XLP_FIRST_IS_OVERWRITE_CONTRECORD`: the record that should have continued on this page was never completed.
        var overwritesContinuation: Bool
    }

    /// Reads the page header at `lsn`. Returns nil if the header is invalid or contains a different LSN, as the stale
    /// pages of a recycled segment do.
    private mutating func readPageHeader(at lsn: UInt64) -> PageHeader? {
        guard let bytes = read(lsn, 24) else { return nil }
        var cursor = ByteCursor(bytes)
        guard cursor.next(UInt16.self) == format.pageMagic else { return nil }
        let flags = cursor.next(UInt16.self)
        cursor.skip(4)
        guard cursor.next(UInt64.self) == lsn else { return nil }
        let rest = cursor.next(UInt32.self)
        return PageHeader(
            length: flags & 0x0002 != 0 ? 40 : 24, startsWithContinuation: flags & 0x0001 != 0, remainingLength: rest,
            overwritesContinuation: flags & format.overwrittenContinuationFlag != 0)
    }

    /// Reads `count` bytes, or returns nil if fewer are available. The range never crosses a page boundary.
    private mutating func read(_ lsn: UInt64, _ count: Int) -> [UInt8]? {
        guard lsn < Self.maximumPosition else { return nil }
        if lsn < readBufferStartLSN || lsn + UInt64(count) > readBufferStartLSN + UInt64(readBuffer.count) {
            readBufferStartLSN = lsn / pageSize * pageSize
            readBuffer = source.bytes(from: LSN(readBufferStartLSN), count: Self.readBufferSize)
        }
        let offset = Int(lsn - readBufferStartLSN)
        return offset + count <= readBuffer.count ? Array(readBuffer[offset..<offset + count]) : nil
    }

    private static func aligned(_ lsn: UInt64) -> UInt64 { (lsn + 7) & ~7 }
}
