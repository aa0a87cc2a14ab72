// Splits a heap tuple into the values of its columns.

import PatroniWAL

enum ColumnValue: Sendable, Hashable {
    /// The row was written before the column was added.
    case columnAddedLater
    case null
    /// The decompressed value without its varlena header.
    case bytes([UInt8])
    case toasted(ToastPointer)
    /// The value is malformed or larger than ``maximumBytesPerRow``.
    case unreadable

    /// The size limit for the values of one row, which bounds the decoder's memory use.
    static let maximumBytesPerRow = 8 << 20
}

/// A reference to a value in a TOAST table.
struct ToastPointer: Sendable, Hashable {
    var valueID: UInt32
    var uncompressedSize: Int
    var storedSize: Int
    /// The compression method: 0 for pglz and 1 for LZ4.
    var compressionMethod: UInt32

    /// Returns nil if the concatenated chunks are not the complete value.
    func detoastedValue(fromChunks chunks: [UInt8]) -> [UInt8]? {
        guard chunks.count == storedSize else { return nil }
        return storedSize < uncompressedSize
            ? Self.decompress(chunks.dropFirst(4), size: uncompressedSize, method: compressionMethod) : chunks
    }

    static func decompress(_ bytes: ArraySlice<UInt8>, size: Int, method: UInt32) -> [UInt8]? {
        guard size <= ColumnValue.maximumBytesPerRow, method <= 1 else { return nil }
        return method == 1 ? Decompression.lz4(bytes, size: size) : Decompression.pglz(bytes, size: size)
    }
}

extension HeapTuple {
    /// Returns one value for each column.
    func values(_ columns: [CatalogSnapshot.Column], _ format: WALFormat) -> [ColumnValue] {
        var cursor = DatumCursor(
            nullBitmapAndData, alignmentOrigin: columnDataStartIndex, hasCompressionMethod: format.majorVersion >= 14)
        return columns.indices.map { index in
            if index >= columnCount { return .columnAddedLater }
            if isNull(index) { return .null }
            return cursor.next(length: columns[index].length, alignment: columns[index].alignment)
        }
    }

    private func isNull(_ index: Int) -> Bool {
        infomask & 0x0001 != 0 && index / 8 < nullBitmapAndData.count
            && nullBitmapAndData[index / 8] >> UInt8(index % 8) & 1 == 0
    }
}

/// Reads consecutive aligned values, as tuples, arrays and ranges store them.
struct DatumCursor {
    private let bytes: [UInt8]
    /// The index in `bytes` from which alignment is calculated. It is -4 for the contents of a varlena value, because
    /// the four-byte header is not part of `bytes`.
    private let alignmentOrigin: Int
    private let hasCompressionMethod: Bool
    private var position: Int
    private var remainingDecompressionBudget = ColumnValue.maximumBytesPerRow
    private var hasFailed = false

    init(_ bytes: [UInt8], alignmentOrigin: Int, position: Int? = nil, hasCompressionMethod: Bool = true) {
        (self.bytes, self.alignmentOrigin, self.hasCompressionMethod) = (bytes, alignmentOrigin, hasCompressionMethod)
        self.position = position ?? alignmentOrigin
    }

    mutating func align(_ alignment: Int) {
        guard (1...8).contains(alignment) else { return hasFailed = true }
        position = alignmentOrigin + (position - alignmentOrigin + alignment - 1) / alignment * alignment
    }

    mutating func next(length: Int, alignment: Int) -> ColumnValue {
        // Skip alignment padding, which consists of zeros. A varlena value that starts with a non-zero byte is not
        // preceded by padding, because values with a one-byte header are not aligned.
        if length != -1 || !bytes.indices.contains(position) || bytes[position] == 0 { align(alignment) }
        guard !hasFailed, bytes.indices.contains(position), length > 0 || length == -1 else { return fail() }
        return length > 0 ? take(length, header: 0) : readVarlena()
    }

    private mutating func fail() -> ColumnValue {
        hasFailed = true
        return .unreadable
    }

    private mutating func take(_ count: Int, header: Int) -> ColumnValue {
        guard count >= header, count <= bytes.count - position else { return fail() }
        defer { position += count }
        return .bytes(Array(bytes[position + header..<position + count]))
    }

    private mutating func readVarlena() -> ColumnValue {
        var header = ByteCursor(bytes, position..<bytes.count)
        let first = bytes[position]
        if first == 0x01 {
            // The tag of a pointer to a TOAST table equals the size of the pointer.
            guard header.next(UInt16.self) >> 8 == 18, case .bytes = take(18, header: 18) else { return fail() }
            let size = Int(header.next(UInt32.self)) - 4
            let (stored, method) = sizeAndCompressionMethod(header.next(UInt32.self))
            let pointer = ToastPointer(
                valueID: header.next(UInt32.self), uncompressedSize: size, storedSize: stored, compressionMethod: method
            )
            return .toasted(pointer)
        }
        if first & 1 == 1 { return take(Int(first >> 1), header: 1) }
        let word = header.next(UInt32.self)
        if word & 3 == 0 { return take(Int(word >> 2), header: 4) }
        guard case .bytes(let compressed) = take(Int(word >> 2), header: 8) else { return .unreadable }
        let (size, method) = sizeAndCompressionMethod(header.next(UInt32.self))
        guard size <= remainingDecompressionBudget else { return .unreadable }
        remainingDecompressionBudget -= size
        return ToastPointer.decompress(compressed[...], size: size, method: method).map(ColumnValue.bytes)
            ?? .unreadable
    }

    private func sizeAndCompressionMethod(_ word: UInt32) -> (size: Int, method: UInt32) {
        (Int(word & 0x3FFF_FFFF), hasCompressionMethod ? word >> 30 : 0)
    }
}
