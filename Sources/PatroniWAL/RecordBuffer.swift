// Collects one WAL record from its parts and verifies its checksum.

import PatroniClusterModel

/// Memory use does not depend on what users write: only a logical decoding message can make a record outside the transaction
/// manager larger than ``retainedLimit``, and the rest of such a record is verified but not retained.
struct RecordBuffer {
    private static let retainedLimit = 4 << 20
    /// `XLogRecordMaxSize`.
    private static let maximumLength = 1020 << 20
    private static let managerOffset = 17
    private static let checksumOffset = 20

    private let length: Int
    private var bytes: [UInt8] = []
    private var checksum = WALChecksum()
    /// The number of bytes that have not been appended yet.
    private(set) var missing: Int

    /// Fails if no record can have this length.
    init?(length: Int) {
        guard (WALRecord.headerSize...Self.maximumLength).contains(length) else { return nil }
        (self.length, missing) = (length, length)
    }

    mutating func append(_ part: [UInt8]) {
        let headerBytes = min(part.count, max(0, WALRecord.headerSize - (length - missing)))
        checksum.add(part, headerBytes..<part.count)
        missing -= part.count
        if bytes.isEmpty {
            bytes = part
        } else if bytes.count < Self.retainedLimit || bytes[Self.managerOffset] == WALRecord.Manager.transaction {
            bytes += part
        }
    }

    /// Returns nil if the checksum is wrong. All parts must have been appended.
    func record(at start: LSN) -> WALRecord? {
        var sum = checksum
        sum.add(bytes, 0..<Self.checksumOffset)
        var stored = ByteCursor(bytes, Self.checksumOffset..<WALRecord.headerSize)
        return stored.next(UInt32.self) == sum.value ? WALRecord(start: start, bytes: bytes) : nil
    }
}
