// ZooKeeper's wire encoding: big-endian integers, and length-prefixed strings and lists.

struct RecordWriter {
    private(set) var bytes: [UInt8] = []

    mutating func int(_ value: Int32) { number(value) }
    mutating func long(_ value: Int64) { number(value) }
    mutating func flag(_ value: Bool) { bytes.append(value ? 1 : 0) }

    mutating func data(_ value: [UInt8]) {
        int(Int32(value.count))
        bytes += value
    }

    mutating func text(_ value: String) { data(Array(value.utf8)) }

    private mutating func number(_ value: some FixedWidthInteger) {
        withUnsafeBytes(of: value.bigEndian) { bytes += $0 }
    }
}

/// The response is truncated or contains invalid values.
struct RecordError: Error {}

struct RecordReader: Sendable {
    private var remaining: ArraySlice<UInt8>

    init(_ bytes: [UInt8]) { remaining = bytes[...] }

    mutating func int() throws(RecordError) -> Int32 { try number() }
    mutating func long() throws(RecordError) -> Int64 { try number() }
    mutating func flag() throws(RecordError) -> Bool { try take(1).first != 0 }

    mutating func data() throws(RecordError) -> [UInt8] {
        let length = try int()
        // A length of -1 encodes a null value.
        return length < 0 ? [] : Array(try take(Int(length)))
    }

    mutating func text() throws(RecordError) -> String { String(decoding: try data(), as: UTF8.self) }

    mutating func texts() throws(RecordError) -> [String] {
        var all: [String] = []
        for _ in 0..<max(0, try int()) { all.append(try text()) }
        return all
    }

    private mutating func take(_ count: Int) throws(RecordError) -> ArraySlice<UInt8> {
        guard count <= remaining.count else { throw RecordError() }
        defer { remaining = remaining.dropFirst(count) }
        return remaining.prefix(count)
    }

    private mutating func number<Value: FixedWidthInteger>() throws(RecordError) -> Value {
        try take(Value.bitWidth / 8).reduce(0) { $0 << 8 | Value(truncatingIfNeeded: $1) }
    }
}

/// The metadata of a ZooKeeper node (its `Stat` structure).
struct NodeState: Sendable, Hashable {
    /// The IDs of the transactions that created the node and that last modified it.
    var creationZxid: Int64
    var modificationZxid: Int64
    /// The number of writes since the node was created.
    var version: Int32
    /// The total number of child nodes ever created.
    var childCreations: Int64
    /// The session that owns an ephemeral node, or zero for a persistent node.
    var ephemeralOwner: Int64
    /// The last transaction that created or deleted a child node.
    var childrenChangeZxid: Int64

    init(_ reader: inout RecordReader) throws(RecordError) {
        creationZxid = try reader.long()
        modificationZxid = try reader.long()
        // Skip two timestamps.
        _ = (try reader.long(), try reader.long())
        version = try reader.int()
        let childChanges = Int64(try reader.int())
        _ = try reader.int()
        ephemeralOwner = try reader.long()
        _ = try reader.int()
        let children = Int64(try reader.int())
        // Derive the number of creations: `childChanges` is creations plus deletions, and `children` is creations minus
        // deletions.
        childCreations = (childChanges + children) / 2
        childrenChangeZxid = try reader.long()
    }
}
