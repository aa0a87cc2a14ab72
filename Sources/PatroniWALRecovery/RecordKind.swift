// The allow-list of WAL records that the decoder understands. If a transaction has a record that is not listed here, it
// cannot be replayed exactly.

import PatroniWAL

enum RecordKind {
    /// A record that changes no table contents, such as index maintenance, a lock, vacuum or a checkpoint.
    case irrelevant
    /// Inserts, updates or deletes rows.
    case rows
    /// Confirms the speculative row of the preceding `INSERT … ON CONFLICT`.
    case confirmInsert
    case transactionEnd
    case createFile
    case truncateFile
    /// Writes whole pages without describing their rows.
    case pageImages
    case sequence
    /// A generic WAL record from an extension, usually for an index.
    case generic
    /// A transactional message for logical decoding.
    case logicalMessage
    /// Changes the file of a system catalog.
    case relationMap
    /// Creates or drops a database or a tablespace.
    case directory
    case unknown

    init(_ record: WALRecord, _ format: WALFormat) {
        typealias Manager = WALRecord.ResourceManagerID
        switch (record.resourceManager, record.info & 0xF0) {
        case (Manager.xlog, 0xB0): self = .pageImages
        case (Manager.xlog, _): self = .irrelevant
        case (Manager.transaction, let info):
            // 0x50 assigns subtransactions, and 0x60 invalidates caches.
            self = info & 0x70 <= 0x40 ? .transactionEnd : info & 0x70 == 0x70 ? .unknown : .irrelevant
        case (Manager.storage, 0x10): self = .createFile
        case (Manager.storage, 0x20): self = .truncateFile
        case (4, _), (5, _): self = .directory
        case (Manager.relationMap, _): self = .relationMap
        case (Manager.heap2, let info): self = info & 0x70 == 0x50 ? .rows : .irrelevant
        case (Manager.heap, let info):
            switch info & 0x70 {
            case 0x00, 0x10, 0x20, 0x40: self = .rows
            case 0x50: self = .confirmInsert
            // The remaining operations are row locks, in-place updates of statistics, and TRUNCATE, whose effect other
            // records also show.
            default: self = .irrelevant
            }
        case (Manager.sequence, 0x00): self = .sequence
        case (Manager.generic, _): self = .generic
        case (Manager.logicalMessage, _):
            self = Self.isApplicationMessage(record, format) ? .logicalMessage : .irrelevant
        // CLOG, MultiXact, Standby, the built-in index methods, CommitTs and ReplicationOrigin.
        case (3, _), (6, _), (Manager.standby, _), (11...14, _), (16...19, _): self = .irrelevant
        default: self = .unknown
        }
    }

    /// Returns false for a non-transactional message, and for the empty message with which the agent tests writes.
    private static func isApplicationMessage(_ record: WALRecord, _ format: WALFormat) -> Bool {
        guard let main = record.parts(format)?.mainData, main.count >= 24 else { return true }
        let message = record.bytes[main]
        let isProbe = message.dropFirst(24).elementsEqual("patroni\0".utf8)
        return message[main.lowerBound + 4] != 0 && !isProbe
    }
}
