// Holds the chunks of TOAST values until the row that refers to them arrives.

import PatroniWAL

struct ToastBuffer {
    /// The size limit for all open transactions together.
    private static let sizeLimit = 2 * ColumnValue.maximumBytesPerRow

    private static let toastTableColumns: [CatalogSnapshot.Column] = [
        .init(name: "chunk_id", typeOID: 26, length: 4, alignment: 4),
        .init(name: "chunk_seq", typeOID: 23, length: 4, alignment: 4),
        .init(name: "chunk_data", typeOID: 17, length: -1, alignment: 4),
    ]

    /// The concatenated TOAST chunks, keyed by transaction ID and value ID. Chunks that exceed the size limits are
    /// dropped, and the incomplete value is later treated as unreadable.
    private var chunksByXIDAndValueID: [UInt32: [UInt32: [UInt8]]] = [:]
    private var size = 0

    /// Returns false if the tuple is not a chunk.
    mutating func add(_ tuple: HeapTuple, by xid: UInt32, _ format: WALFormat) -> Bool {
        let fields = tuple.values(Self.toastTableColumns, format)
        guard case .bytes(let idBytes) = fields[0], case .bytes(let chunk) = fields[2] else { return false }
        var cursor = ByteCursor(idBytes)
        let id = cursor.next(UInt32.self)
        let fits =
            (chunksByXIDAndValueID[xid]?[id]?.count ?? 0) < ColumnValue.maximumBytesPerRow && size < Self.sizeLimit
        chunksByXIDAndValueID[xid, default: [:]][id, default: []] += fits ? chunk : []
        size += fits ? chunk.count : 0
        return true
    }

    /// Removes and returns the chunks of a TOAST value. Returns nil if the transaction has not written the value, or if
    /// its chunks were already taken.
    mutating func take(_ id: UInt32, by xid: UInt32) -> [UInt8]? {
        guard let chunks = chunksByXIDAndValueID[xid]?.removeValue(forKey: id) else { return nil }
        if chunksByXIDAndValueID[xid]?.isEmpty == true { chunksByXIDAndValueID[xid] = nil }
        size -= chunks.count
        return chunks
    }

    mutating func discard(_ xid: UInt32) {
        size -= chunksByXIDAndValueID.removeValue(forKey: xid)?.values.reduce(0) { $0 + $1.count } ?? 0
    }
}
