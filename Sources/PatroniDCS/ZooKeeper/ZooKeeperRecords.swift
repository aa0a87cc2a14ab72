// ZooKeeper's wire encoding: big-endian integers, and length-prefixed strings and lists.

struct ZooKeeperWireWriter {
    private(set) var bytes: [UInt8] = []

    mutating func writeInt32(_ value: Int32) { writeBigEndian(value) }
    mutating func writeInt64(_ value: Int64) { writeBigEndian(value) }
    mutating func writeBool(_ value: Bool) { bytes.append(value ? 1 : 0) }

    mutating func writeBytes(_ value: [UInt8]) {
        writeInt32(Int32(value.count))
        bytes += value
    }

    mutating func writeString(_ value: String) { writeBytes(Array(value.utf8)) }

    private mutating func writeBigEndian(_ value: some FixedWidthInteger) {
        withUnsafeBytes(of: value.bigEndian) { bytes += $0 }
    }
}

/// The response is truncated or contains invalid values.
struct ZooKeeperDecodingError: Error {}

struct ZooKeeperWireReader: Sendable {
    private var remaining: ArraySlice<UInt8>

    init(_ bytes: [UInt8]) { remaining = bytes[...] }

    mutating func readInt32() throws(ZooKeeperDecodingError) -> Int32 { try readBigEndian() }
    mutating func readInt64() throws(ZooKeeperDecodingError) -> Int64 { try readBigEndian() }
    mutating func readBool() throws(ZooKeeperDecodingError) -> Bool { try consume(byteCount: 1).first != 0 }

    mutating func readBytes() throws(ZooKeeperDecodingError) -> [UInt8] {
        let length = try readInt32()
        // A length of -1 encodes a null value.
        return length < 0 ? [] : Array(try consume(byteCount: Int(length)))
    }

    mutating func readString() throws(ZooKeeperDecodingError) -> String {
        String(decoding: try readBytes(), as: UTF8.self)
    }

    mutating func readStringList() throws(ZooKeeperDecodingError) -> [String] {
        var all: [String] = []
        for _ in 0..<max(0, try readInt32()) { all.append(try readString()) }
        return all
    }

    private mutating func consume(byteCount count: Int) throws(ZooKeeperDecodingError) -> ArraySlice<UInt8> {
        guard count <= remaining.count else { throw ZooKeeperDecodingError() }
        defer { remaining = remaining.dropFirst(count) }
        return remaining.prefix(count)
    }

    private mutating func readBigEndian<Value: FixedWidthInteger>() throws(ZooKeeperDecodingError) -> Value {
        try consume(byteCount: Value.bitWidth / 8).reduce(0) { $0 << 8 | Value(truncatingIfNeeded: $1) }
    }
}

/// The metadata of a ZooKeeper node (its `Stat` structure).
struct ZNodeMetadata: Sendable, Hashable {
    /// The IDs of the transactions that created the node and that last modified it.
    var creationZxid: Int64
    var modificationZxid: Int64
    /// The number of writes since the node was created.
    var version: Int32
    /// The total number of child nodes ever created.
    var childCreationCount: Int64
    /// The session that owns an ephemeral node, or zero for a persistent node.
    var ephemeralOwner: Int64
    /// The last transaction that created or deleted a child node.
    var childrenChangeZxid: Int64

    init(_ reader: inout ZooKeeperWireReader) throws(ZooKeeperDecodingError) {
        creationZxid = try reader.readInt64()
        modificationZxid = try reader.readInt64()
        // Skip two timestamps.
        _ = (try reader.readInt64(), try reader.readInt64())
        version = try reader.readInt32()
        let childChanges = Int64(try reader.readInt32())
        _ = try reader.readInt32()
        ephemeralOwner = try reader.readInt64()
        _ = try reader.readInt32()
        let children = Int64(try reader.readInt32())
        // Derive the number of creations: `childChanges` is creations plus deletions, and `children` is creations minus
        // deletions.
        childCreationCount = (childChanges + children) / 2
        childrenChangeZxid = try reader.readInt64()
    }
}
