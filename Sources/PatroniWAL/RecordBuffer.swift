// Assembles one WAL record from its parts and verifies its checksum.

import PatroniClusterModel

/// A buffer that assembles one WAL record. Bytes beyond ``maximumRetainedBytes`` are checksummed but not kept, which
/// affects only very large logical decoding messages. Transaction records are always kept in full.
struct RecordBuffer {
    private static let maximumRetainedBytes = 4 << 20
    /// PostgreSQL's `XLogRecordMaxSize`.
    private static let maximumLength = 1020 << 20
    private static let resourceManagerOffset = 17
    private static let checksumOffset = 20

    private let length: Int
    private var bytes: [UInt8] = []
    private var checksum = WALChecksum()
    /// The number of bytes that have not been appended yet.
    private(set) var missingByteCount: Int

    /// Returns nil if `length` is not a valid record length.
    init?(length: Int) {
        guard (WALRecord.headerSize...Self.maximumLength).contains(length) else { return nil }
        (self.length, missingByteCount) = (length, length)
    }

    mutating func append(_ part: [UInt8]) {
        let headerBytes = min(part.count, max(0, WALRecord.headerSize - (length - missingByteCount)))
        checksum.add(part, headerBytes..<part.count)
        missingByteCount -= part.count
        if bytes.isEmpty {
            bytes = part
        } else if bytes.count < Self.maximumRetainedBytes
            || bytes[Self.resourceManagerOffset] == WALRecord.ResourceManagerID.transaction
        {
            bytes += part
        }
    }

    /// Returns nil if the checksum is wrong. All parts must have been appended.
    func verifiedRecord(startingAt start: LSN) -> WALRecord? {
        var sum = checksum
        sum.add(bytes, 0..<Self.checksumOffset)
        var stored = ByteCursor(bytes, Self.checksumOffset..<WALRecord.headerSize)
        return stored.next(UInt32.self) == sum.value ? WALRecord(startLSN: start, bytes: bytes) : nil
    }
}
