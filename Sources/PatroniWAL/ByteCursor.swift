// Reads integers sequentially from a byte buffer. PostgreSQL uses the host's byte order, which is little-endian on all
// supported platforms.

@usableFromInline package struct ByteCursor {
    @usableFromInline package let bytes: [UInt8]
    @usableFromInline package private(set) var position: Int
    package let end: Int
    /// Whether a read went past the end. Such a read returns zero.
    package private(set) var hasOverrun = false

    package init(_ bytes: [UInt8], _ range: Range<Int>? = nil) {
        self.bytes = bytes
        position = range?.lowerBound ?? 0
        end = min(range?.upperBound ?? bytes.count, bytes.count)
    }

    @usableFromInline package var remaining: Int { end - position }

    // This method is `@inlinable` for speed, because the WAL decoder in another module calls it for every field.
    @inlinable package mutating func next<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) -> Number {
        let size = MemoryLayout<Number>.size
        defer { skip(size) }
        guard remaining >= size else { return 0 }
        return Number(littleEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: position, as: type) })
    }

    @usableFromInline package mutating func skip(_ count: Int) {
        guard count >= 0, remaining >= count else {
            (hasOverrun, position) = (true, end)
            return
        }
        position += count
    }

    /// Consumes `count` bytes and returns their range.
    package mutating func take(_ count: Int) -> Range<Int> {
        let start = position
        skip(count)
        return start..<position
    }
}
