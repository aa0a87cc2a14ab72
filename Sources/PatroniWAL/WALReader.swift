// Reads WAL record by record, from pages that may lie in several files, until the first place where there is no valid record.

import PatroniCore

/// Where the bytes come from.
package protocol WALSource {
    /// Up to `count` bytes from `position` on; fewer at the end of a file, none where there is none.
    func bytes(from position: LSN, count: Int) -> [UInt8]
}

package struct WALReader {
    package let format: WALFormat
    /// Where the next record is looked for: after the last one it is the end of the WAL.
    package private(set) var position: LSN
    private let pageSize: UInt64
    private let segmentSize: UInt64
    private let source: any WALSource
    private var window: [UInt8] = []
    private var windowStart: UInt64 = 0
    private var previous: UInt64?

    private static let windowSize = 1 << 20

    /// `start`: where a record begins.
    package init(_ header: WALFileHeader, _ source: any WALSource, from start: LSN) {
        format = header.format
        pageSize = header.pageSize
        segmentSize = header.segmentSize
        self.source = source
        position = start
    }

    /// Begins at the first record that begins at `place` or later; nil: there is none in that file. `place`: where a page begins.
    package init?(_ header: WALFileHeader, _ source: any WALSource, firstAfter place: LSN) {
        self.init(header, source, from: place)
        var address = place.rawValue
        let end = address / segmentSize * segmentSize + segmentSize
        while address < end {
            guard let found = page(at: address) else { return nil }
            // What is left of the record before may fill the page, and go on in the next one.
            if found.length + UInt64(found.rest) < pageSize || !found.isContinued {
                position = LSN(address + Self.aligned(found.length + UInt64(found.isContinued ? found.rest : 0)))
                return
            }
            address += pageSize
        }
        return nil
    }

    /// Nil: the WAL ends at ``position``.
    package mutating func next() -> WALRecord? {
        var place = position.rawValue
        if place % pageSize == 0 {
            guard let page = self.page(at: place), !page.isContinued else { return nil }
            place += page.length
        }
        guard let first = read(place, 4) else { return nil }
        var cursor = ByteCursor(first)
        let length = Int(cursor.next(UInt32.self))
        guard length >= WALRecord.headerSize, length <= 1020 << 20 else { return nil }
        let start = place
        guard let bytes = gather(length, from: &place) else { return nil }
        let record = WALRecord(start: LSN(start), bytes: bytes)
        guard record.hasValidChecksum, previous.map({ $0 == record.previous }) ?? true else { return nil }
        previous = start
        place = Self.aligned(place)
        // The rest of the file stays empty after a switch to the next one.
        if record.isSwitch { place = (place + segmentSize - 1) / segmentSize * segmentSize }
        position = LSN(place)
        return record
    }

    /// The bytes of one record without the page headers between them; `place` is behind it afterwards.
    private mutating func gather(_ length: Int, from place: inout UInt64) -> [UInt8]? {
        var bytes: [UInt8] = []
        while true {
            let room = Int(pageSize - place % pageSize)
            let count = min(room, length - bytes.count)
            guard let part = read(place, count) else { return nil }
            if part.count == length { bytes = part } else { bytes += part }
            place += UInt64(count)
            if bytes.count == length { return bytes }
            guard let page = self.page(at: place), page.isContinued, Int(page.rest) == length - bytes.count else {
                return nil
            }
            place += page.length
        }
    }

    private struct Page {
        var length: UInt64
        /// The page begins within a record.
        var isContinued: Bool
        /// How many bytes of that record are still to come.
        var rest: UInt32
    }

    /// Nil when no page of this WAL is there: a file that is used again still has its old pages.
    private mutating func page(at place: UInt64) -> Page? {
        guard let bytes = read(place, 24) else { return nil }
        var cursor = ByteCursor(bytes)
        guard cursor.next(UInt16.self) == format.pageMark else { return nil }
        let flags = cursor.next(UInt16.self)
        cursor.skip(4)
        guard cursor.next(UInt64.self) == place else { return nil }
        let rest = cursor.next(UInt32.self)
        return Page(length: flags & 0x0002 != 0 ? 40 : 24, isContinued: flags & 0x0001 != 0, rest: rest)
    }

    /// Nil when there are fewer bytes. Never crosses the end of a page.
    private mutating func read(_ place: UInt64, _ count: Int) -> [UInt8]? {
        if place < windowStart || place + UInt64(count) > windowStart + UInt64(window.count) {
            windowStart = place / pageSize * pageSize
            window = source.bytes(from: LSN(windowStart), count: Self.windowSize)
        }
        let offset = Int(place - windowStart)
        return offset + count <= window.count ? Array(window[offset..<offset + count]) : nil
    }

    private static func aligned(_ place: UInt64) -> UInt64 { (place + 7) & ~7 }
}
