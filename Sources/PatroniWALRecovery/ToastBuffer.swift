// Holds the chunks of TOAST values until the row that refers to them arrives.

import PatroniWAL

struct ToastBuffer {
    /// The size limit for all open transactions together.
    private static let sizeLimit = 2 * RowValue.sizeLimit

    private static let columns: [CatalogSnapshot.Column] = [
        .init(name: "chunk_id", type: 26, length: 4, alignment: 4),
        .init(name: "chunk_seq", type: 23, length: 4, alignment: 4),
        .init(name: "chunk_data", type: 17, length: -1, alignment: 4),
    ]

    /// The concatenated TOAST chunks, keyed by transaction ID and value ID. Chunks that exceed the size limits are
    /// dropped, and the incomplete value is later treated as unreadable.
    private var values: [UInt32: [UInt32: [UInt8]]] = [:]
    private var size = 0

    /// Returns false if the tuple is not a chunk.
    mutating func add(_ tuple: HeapTuple, by xid: UInt32, _ format: WALFormat) -> Bool {
        let fields = tuple.values(Self.columns, format)
        guard case .bytes(let idBytes) = fields[0], case .bytes(let chunk) = fields[2] else { return false }
        var cursor = ByteCursor(idBytes)
        let id = cursor.next(UInt32.self)
        let fits = (values[xid]?[id]?.count ?? 0) < RowValue.sizeLimit && size < Self.sizeLimit
        values[xid, default: [:]][id, default: []] += fits ? chunk : []
        size += fits ? chunk.count : 0
        return true
    }

    /// Removes and returns the chunks of a TOAST value. Returns nil if the transaction has not written the value, or if
    /// its chunks were already taken.
    mutating func take(_ id: UInt32, by xid: UInt32) -> [UInt8]? {
        guard let chunks = values[xid]?.removeValue(forKey: id) else { return nil }
        if values[xid]?.isEmpty == true { values[xid] = nil }
        size -= chunks.count
        return chunks
    }

    mutating func discard(_ xid: UInt32) {
        size -= values.removeValue(forKey: xid)?.values.reduce(0) { $0 + $1.count } ?? 0
    }
}
