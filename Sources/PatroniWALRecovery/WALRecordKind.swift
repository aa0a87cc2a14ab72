// The allow-list of WAL records that the decoder understands. If a transaction has a record that is not listed here, it
// cannot be replayed exactly.

import PatroniWAL

enum WALRecordKind {
    /// A record that changes no table contents, such as index maintenance, a lock, vacuum or a checkpoint.
    case noTableChange
    /// Inserts, updates or deletes rows.
    case rowChanges
    /// Confirms the speculative row of the preceding `INSERT … ON CONFLICT`.
    case confirmSpeculativeInsert
    case transactionEnd
    case createFile
    case truncateFile
    /// Writes whole pages without describing their rows.
    case fullPageImages
    case sequenceUpdate
    /// A generic WAL record from an extension, usually for an index.
    case genericExtensionRecord
    /// A transactional message for logical decoding.
    case logicalMessage
    /// Changes the file of a system catalog.
    case relationMapUpdate
    /// Creates or drops a database or a tablespace.
    case databaseOrTablespaceChange
    case unknown

    init(_ record: WALRecord, _ format: WALFormat) {
        typealias Manager = WALRecord.ResourceManagerID
        switch (record.resourceManager, record.info & 0xF0) {
        case (Manager.xlog, 0xB0): self = .fullPageImages
        case (Manager.xlog, _): self = .noTableChange
        case (Manager.transaction, let info):
            // 0x50 assigns subtransactions, and 0x60 invalidates caches.
            self = info & 0x70 <= 0x40 ? .transactionEnd : info & 0x70 == 0x70 ? .unknown : .noTableChange
        case (Manager.storage, 0x10): self = .createFile
        case (Manager.storage, 0x20): self = .truncateFile
        case (4, _), (5, _): self = .databaseOrTablespaceChange
        case (Manager.relationMap, _): self = .relationMapUpdate
        case (Manager.heap2, let info): self = info & 0x70 == 0x50 ? .rowChanges : .noTableChange
        case (Manager.heap, let info):
            switch info & 0x70 {
            case 0x00, 0x10, 0x20, 0x40: self = .rowChanges
            case 0x50: self = .confirmSpeculativeInsert
            // The remaining heap operations are row locks, in-place statistics updates and TRUNCATE. A TRUNCATE is
            // detected from other records.
            default: self = .noTableChange
            }
        case (Manager.sequence, 0x00): self = .sequenceUpdate
        case (Manager.generic, _): self = .genericExtensionRecord
        case (Manager.logicalMessage, _):
            self = Self.isApplicationMessage(record, format) ? .logicalMessage : .noTableChange
        // CLOG, MultiXact, Standby, the built-in index methods, CommitTs and ReplicationOrigin.
        case (3, _), (6, _), (Manager.standby, _), (11...14, _), (16...19, _): self = .noTableChange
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
