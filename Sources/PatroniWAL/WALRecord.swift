// One record of the WAL: who wrote it, what it changes, and where its data are.

import PatroniCore

/// The number of a table's or index's file, and where it lies. VACUUM FULL, TRUNCATE and their like give a table a new one.
package struct RelationFile: Sendable, Hashable, Comparable {
    package var tablespace: UInt32
    package var database: UInt32
    package var number: UInt32

    package init(tablespace: UInt32, database: UInt32, number: UInt32) {
        (self.tablespace, self.database, self.number) = (tablespace, database, number)
    }

    init(_ cursor: inout ByteCursor) {
        tablespace = cursor.next(UInt32.self)
        database = cursor.next(UInt32.self)
        number = cursor.next(UInt32.self)
    }

    /// initdb gives out the numbers below: they are the catalogue's. Large objects lie there, too, and are people's data.
    package var isOfInitdb: Bool { number < 16384 && number != Self.largeObjects }
    private static let largeObjects: UInt32 = 2613

    package static func < (left: Self, right: Self) -> Bool {
        (left.database, left.number, left.tablespace) < (right.database, right.number, right.tablespace)
    }
}

package struct WALRecord {
    static let headerSize = 24

    package let start: LSN
    let bytes: [UInt8]
    package let transaction: UInt32
    let previous: UInt64
    let info: UInt8
    let manager: UInt8

    /// `bytes`: at least the header.
    init(start: LSN, bytes: [UInt8]) {
        self.start = start
        self.bytes = bytes
        var cursor = ByteCursor(bytes)
        cursor.skip(4)
        transaction = cursor.next(UInt32.self)
        previous = cursor.next(UInt64.self)
        info = cursor.next(UInt8.self)
        manager = cursor.next(UInt8.self)
    }

    var isSwitch: Bool { manager == Manager.log && info & 0xF0 == 0x40 }

    /// PostgreSQL's resource managers: the parts of it that write records.
    enum Manager {
        static let log: UInt8 = 0
        static let transaction: UInt8 = 1
        static let storage: UInt8 = 2
        static let standby: UInt8 = 8
        static let heap2: UInt8 = 9
        static let heap: UInt8 = 10
    }

    /// A page that the record changes.
    struct Block {
        var relation: RelationFile
        var image: Image?
        /// What belongs to this page, besides its image.
        var data = 0..<0
    }

    /// A whole page as it was after the change.
    struct Image {
        var range = 0..<0
        var holeOffset: Int
        var isCompressed: Bool
    }

    struct Parts {
        var blocks: [Block] = []
        var main = 0..<0
    }

    /// Nil when the record is not made as records of this version are.
    func parts(_ format: WALFormat) -> Parts? {
        var parts = Parts()
        var sizes: [(image: Int, data: Int)] = []
        var mainSize = 0
        var total = 0
        var cursor = ByteCursor(bytes, Self.headerSize..<bytes.count)
        headers: while cursor.left > total {
            let number = cursor.next(UInt8.self)
            switch number {
            case 255, 254:
                mainSize = number == 255 ? Int(cursor.next(UInt8.self)) : Int(cursor.next(UInt32.self))
                // The record's own data come last.
                break headers
            case 253: cursor.skip(2)
            case 252: cursor.skip(4)
            case 0...32:
                let (block, size) = Self.block(&cursor, format, parts.blocks.last)
                parts.blocks.append(block)
                sizes.append(size)
                total += size.image + size.data
            default: return nil
            }
        }
        for (index, size) in sizes.enumerated() {
            parts.blocks[index].image?.range = cursor.take(size.image)
            parts.blocks[index].data = cursor.take(size.data)
        }
        parts.main = cursor.take(mainSize)
        return cursor.isShort ? nil : parts
    }

    private static func block(
        _ cursor: inout ByteCursor, _ format: WALFormat, _ last: Block?
    ) -> (Block, (image: Int, data: Int)) {
        let flags = cursor.next(UInt8.self)
        let dataSize = Int(cursor.next(UInt16.self))
        var imageSize = 0
        var image: Image?
        if flags & 0x10 != 0 {
            imageSize = Int(cursor.next(UInt16.self))
            let hole = Int(cursor.next(UInt16.self))
            let imageFlags = cursor.next(UInt8.self)
            let isCompressed = format.isCompressed(imageFlags)
            if isCompressed, imageFlags & 0x01 != 0 { cursor.skip(2) }
            image = Image(holeOffset: hole, isCompressed: isCompressed)
        }
        let none = RelationFile(tablespace: 0, database: 0, number: 0)
        let relation = flags & 0x80 != 0 ? last?.relation ?? none : RelationFile(&cursor)
        cursor.skip(4)
        return (Block(relation: relation, image: image), (imageSize, dataSize))
    }
}
