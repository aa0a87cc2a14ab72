// WAL-E's latest backup, and whether restoring it is worthwhile.

import PatroniClusterModel

/// The backup that `wal-e backup-list --detail LATEST` shows.
struct WALEBackup: Equatable {
    var size: Int64
    /// The LSN from which the restored server needs WAL.
    var startLSN: LSN

    /// Why there is no usable backup.
    enum Problem: Error, Equatable, CustomStringConvertible {
        case none
        case several(Int)
        case unreadable

        var description: String {
            switch self {
            case .none: "WAL-E has no backup"
            case .several(let count): "WAL-E tells of \(count) backups where one was asked for"
            case .unreadable: "WAL-E's list of backups can't be read: size or first WAL file is missing"
            }
        }
    }

    /// Parses a header line and a line of values, both tab-separated (TOOL-026).
    init(list: String) throws(Problem) {
        let rows = list.split(whereSeparator: \.isNewline).map {
            $0.split(separator: "\t", omittingEmptySubsequences: false)
        }
        guard rows.count > 1 else { throw .none }
        guard rows.count == 2 else { throw .several(rows.count - 1) }
        let values = Dictionary(zip(rows[0], rows[1])) { first, _ in first }
        guard let size = values["expanded_size_bytes"].flatMap({ Int64($0) }), size >= 0,
            let offset = values["wal_segment_offset_backup_start"].flatMap({ UInt64($0) }),
            let file = values["wal_segment_backup_start"], let start = Self.position(file: file, offset: offset)
        else { throw .unreadable }
        self.size = size
        self.startLSN = start
    }

    /// Computes the LSN from a WAL file name and an offset. WAL-E supports only 16 MB segments. The name has eight
    /// hexadecimal digits each for the timeline, the high half of the LSN and the segment number. Patroni's version of
    /// this computation drops the last digit of the LSN (TOOL-081).
    private static func position(file: Substring, offset: UInt64) -> LSN? {
        guard file.utf8.count == 24, offset < 1 << 24, let high = UInt64(file.dropFirst(8).prefix(8), radix: 16),
            let number = UInt64(file.dropFirst(16), radix: 16), number < 256
        else { return nil }
        return LSN(high << 32 | number << 24 | offset)
    }

    /// Returns whether replaying `wal` bytes of WAL is cheaper than a base backup of the leader.
    func isWorthRestoring(behind wal: Int64, megabytes: Int, percentage: Int) -> Bool {
        Double(wal) < Double(megabytes) * 1_048_576
            && Double(wal) < (Double(size) * Double(percentage) / 100).rounded(.down)
    }
}
