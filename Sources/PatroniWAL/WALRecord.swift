// Parses a WAL record into its header, block references and data.

import PatroniClusterModel

/// The physical identifier of a table's or index's file. Commands such as VACUUM FULL and TRUNCATE assign a new one.
package struct RelationFile: Sendable, Hashable, Comparable {
    package var tablespace: UInt32
    package var database: UInt32
    package var fileNumber: UInt32

    package init(tablespace: UInt32, database: UInt32, fileNumber: UInt32) {
        (self.tablespace, self.database, self.fileNumber) = (tablespace, database, fileNumber)
    }

    package init(_ cursor: inout ByteCursor) {
        tablespace = cursor.next(UInt32.self)
        database = cursor.next(UInt32.self)
        fileNumber = cursor.next(UInt32.self)
    }

    /// Whether initdb created the file, which makes it a system catalog. `pg_largeobject` is excluded, because it
    /// contains user data.
    package var isCatalogCreatedByInitdb: Bool { fileNumber < 16384 && fileNumber != Self.pgLargeObjectFileNumber }
    private static let pgLargeObjectFileNumber: UInt32 = 2613

    package static func < (left: Self, right: Self) -> Bool {
        (left.database, left.fileNumber, left.tablespace) < (right.database, right.fileNumber, right.tablespace)
    }
}

package struct WALRecord {
    package static let headerSize = 24

    package let startLSN: LSN
    package let bytes: [UInt8]
    package let xid: UInt32
    let previousRecordStart: UInt64
    package let info: UInt8
    package let resourceManager: UInt8

    /// Parses the header. `bytes` must contain at least ``headerSize`` bytes.
    init(startLSN: LSN, bytes: [UInt8]) {
        self.startLSN = startLSN
        self.bytes = bytes
        var cursor = ByteCursor(bytes)
        cursor.skip(4)
        xid = cursor.next(UInt32.self)
        previousRecordStart = cursor.next(UInt64.self)
        info = cursor.next(UInt8.self)
        resourceManager = cursor.next(UInt8.self)
    }

    var isSegmentSwitch: Bool { resourceManager == ResourceManagerID.xlog && info & 0xF0 == 0x40 }

    /// The IDs of PostgreSQL's resource managers, the subsystems that write WAL records.
    package enum ResourceManagerID {
        package static let xlog: UInt8 = 0
        package static let transaction: UInt8 = 1
        package static let storage: UInt8 = 2
        package static let relationMap: UInt8 = 7
        package static let standby: UInt8 = 8
        package static let heap2: UInt8 = 9
        package static let heap: UInt8 = 10
        package static let sequence: UInt8 = 15
        package static let generic: UInt8 = 20
        package static let logicalMessage: UInt8 = 21
    }

    /// A page that the record changes.
    package struct Block {
        /// The block reference ID, whose meaning depends on the record type. IDs are not necessarily consecutive.
        package var id: UInt8 = 0
        package var relation: RelationFile
        /// The fork number. Zero is the main fork.
        package var forkNumber: UInt8
        package var number: UInt32
        package var image: FullPageImage?
        /// The byte range of this block's data, excluding its image.
        package var dataRange = 0..<0
    }

    /// A full-page image of the page after the change.
    package struct FullPageImage {
        var range = 0..<0
        var holeOffset: Int
        var holeLength: Int
        var compression: Compression?
    }

    enum Compression {
        case pglz, lz4, unsupported

        init?(imageFlags flags: UInt8, _ format: WALFormat) {
            guard format.isCompressed(flags) else { return nil }
            self = format.majorVersion < 15 || flags & 0x04 != 0 ? .pglz : flags & 0x08 != 0 ? .lz4 : .unsupported
        }
    }

    package struct BlocksAndMainData {
        package var blocks: [Block] = []
        package var mainData = 0..<0
    }

    /// Splits the record into its blocks and main data. Returns nil if it is malformed for this version.
    package func parts(_ format: WALFormat) -> BlocksAndMainData? {
        var parts = BlocksAndMainData()
        var sizes: [(image: Int, data: Int)] = []
        var mainSize = 0
        var total = 0
        var cursor = ByteCursor(bytes, Self.headerSize..<bytes.count)
        headers: while cursor.remaining > total {
            let number = cursor.next(UInt8.self)
            switch number {
            case 255, 254:
                mainSize = number == 255 ? Int(cursor.next(UInt8.self)) : Int(cursor.next(UInt32.self))
                // The header of the main data is always the last one.
                break headers
            case 253: cursor.skip(2)
            case 252: cursor.skip(4)
            case 0...32:
                var (block, size) = Self.parseBlockHeader(&cursor, format, previous: parts.blocks.last)
                block.id = number
                parts.blocks.append(block)
                sizes.append(size)
                total += size.image + size.data
            default: return nil
            }
        }
        for (index, size) in sizes.enumerated() {
            parts.blocks[index].image?.range = cursor.take(size.image)
            parts.blocks[index].dataRange = cursor.take(size.data)
        }
        // Allow the main data to be incomplete, because the WAL reader retains only the beginning of a very large
        // record.
        var header = ByteCursor(bytes)
        let isTruncated = Int(header.next(UInt32.self)) > bytes.count
        parts.mainData = cursor.take(isTruncated ? min(mainSize, cursor.remaining) : mainSize)
        return cursor.hasOverrun ? nil : parts
    }

    private static func parseBlockHeader(
        _ cursor: inout ByteCursor, _ format: WALFormat, previous last: Block?
    ) -> (Block, (image: Int, data: Int)) {
        let flags = cursor.next(UInt8.self)
        let dataSize = Int(cursor.next(UInt16.self))
        var imageSize = 0
        var image: FullPageImage?
        if flags & 0x10 != 0 {
            imageSize = Int(cursor.next(UInt16.self))
            let hole = Int(cursor.next(UInt16.self))
            let imageFlags = cursor.next(UInt8.self)
            let compression = Compression(imageFlags: imageFlags, format)
            var holeLength = 0
            if imageFlags & 0x01 != 0 {
                holeLength = compression == nil ? pageSize - imageSize : Int(cursor.next(UInt16.self))
            }
            image = FullPageImage(holeOffset: hole, holeLength: holeLength, compression: compression)
        }
        let none = RelationFile(tablespace: 0, database: 0, fileNumber: 0)
        let relation = flags & 0x80 != 0 ? last?.relation ?? none : RelationFile(&cursor)
        let block = Block(relation: relation, forkNumber: flags & 0x0F, number: cursor.next(UInt32.self), image: image)
        return (block, (imageSize, dataSize))
    }

    private static let pageSize = 8192

    /// Returns the page after the change, or nil if the record has no image of it or the image cannot be decompressed.
    package func pageImage(_ block: Block) -> [UInt8]? {
        guard let image = block.image, (0...Self.pageSize).contains(image.holeLength) else { return nil }
        let size = Self.pageSize - image.holeLength
        let stored: [UInt8]? =
            switch image.compression {
            case nil: Array(bytes[image.range])
            case .pglz: Decompression.pglz(bytes[image.range], size: size)
            case .lz4: Decompression.lz4(bytes[image.range], size: size)
            case .unsupported: nil
            }
        guard var page = stored, page.count == size, image.holeOffset <= size else { return nil }
        page.insert(contentsOf: [UInt8](repeating: 0, count: image.holeLength), at: image.holeOffset)
        return page
    }
}
