// The differences in WAL format between PostgreSQL versions that affect this reader.

import PatroniClusterModel

/// The format of one major version's WAL.
package struct WALFormat: Sendable, Hashable {
    /// The major version.
    package let majorVersion: Int

    /// The major version for each `XLOG_PAGE_MAGIC`, the number at the start of every page.
    private static let majorVersionByPageMagic: [UInt16: Int] = [
        0xD106: 13, 0xD10D: 14, 0xD110: 15, 0xD113: 16, 0xD116: 17, 0xD118: 18, 0xD122: 19,
    ]

    package init?(pageMagic: UInt16) {
        guard let version = Self.majorVersionByPageMagic[pageMagic] else { return nil }
        self.majorVersion = version
    }

    var pageMagic: UInt16 { Self.majorVersionByPageMagic.first { $0.value == majorVersion }?.key ?? 0 }

    /// `XLP_FIRST_IS_OVERWRITE_CONTRECORD` in a page header.
    var overwrittenContinuationFlag: UInt16 { majorVersion < 19 ? 0x0008 : 0x0004 }

    /// Returns whether a page image with this flag byte is compressed.
    func isCompressed(_ imageFlags: UInt8) -> Bool { imageFlags & (majorVersion < 15 ? 0x02 : 0x1C) != 0 }

    /// The size in bytes of one entry in the list of dropped statistics objects in a commit record.
    package var droppedStatisticsEntrySize: Int { majorVersion < 18 ? 12 : 16 }
}

/// The long page header at the start of each WAL segment.
package struct WALFileHeader: Sendable, Hashable {
    package var format: WALFormat
    package var timeline: Timeline
    /// The LSN at which the file begins.
    package var startLSN: LSN
    package var systemIdentifier: UInt64
    package var segmentSize: UInt64
    package var pageSize: UInt64

    /// The number of bytes that ``init(_:)`` requires.
    package static let size = 40

    package init(_ bytes: [UInt8]) throws(WALReadError) {
        var cursor = ByteCursor(bytes)
        let magic = cursor.next(UInt16.self)
        guard let format = WALFormat(pageMagic: magic) else {
            throw magic == 0 ? .invalidSegmentHeader : .unknownFormat(magic)
        }
        self.format = format
        let flags = cursor.next(UInt16.self)
        timeline = Timeline(cursor.next(UInt32.self))
        startLSN = LSN(cursor.next(UInt64.self))
        cursor.skip(8)
        systemIdentifier = cursor.next(UInt64.self)
        segmentSize = UInt64(cursor.next(UInt32.self))
        pageSize = UInt64(cursor.next(UInt32.self))
        let isValid =
            flags & 0x0002 != 0 && !cursor.hasOverrun && pageSize >= 1024 && pageSize.nonzeroBitCount == 1
            && segmentSize >= pageSize && segmentSize.nonzeroBitCount == 1
        guard isValid else { throw .invalidSegmentHeader }
    }
}

/// The reason why WAL cannot be read.
package enum WALReadError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The WAL is from an unsupported version or a modified PostgreSQL.
    case unknownFormat(UInt16)
    /// The file is empty, encrypted or damaged.
    case invalidSegmentHeader
    case segmentMissing(LSN)

    package var description: String {
        switch self {
        case .unknownFormat(let magic):
            """
            unsupported WAL format (magic number 0x\(String(magic, radix: 16, uppercase: true))), probably from a \
            different PostgreSQL major version
            """
        case .invalidSegmentHeader: "invalid WAL segment header, the file might be encrypted or corrupt"
        case .segmentMissing(let position):
            "the WAL segment that contains LSN \(position) has already been recycled or removed"
        }
    }
}
