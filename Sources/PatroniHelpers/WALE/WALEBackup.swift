// WAL-E's latest backup, and whether restoring it is worthwhile.

import PatroniClusterModel

/// The backup that `wal-e backup-list --detail LATEST` shows.
struct WALEBackup: Equatable {
    var expandedSizeInBytes: Int64
    /// The LSN at which WAL replay starts after this backup is restored.
    var startLSN: LSN

    /// Why there is no usable backup.
    enum BackupListError: Error, Equatable, CustomStringConvertible {
        case noBackup
        case multipleBackups(Int)
        case unreadable

        var description: String {
            switch self {
            case .noBackup: "no WAL-E backup found"
            case .multipleBackups(let count):
                "unexpected output from \"wal-e backup-list\": expected one backup, found \(count)"
            case .unreadable:
                """
                could not parse the output of "wal-e backup-list": the backup size or the first WAL segment is \
                missing or invalid
                """
            }
        }
    }

    /// Parses a header line and a line of values, both tab-separated (TOOL-026).
    init(list: String) throws(BackupListError) {
        let rows = list.split(whereSeparator: \.isNewline).map {
            $0.split(separator: "\t", omittingEmptySubsequences: false)
        }
        guard rows.count > 1 else { throw .noBackup }
        guard rows.count == 2 else { throw .multipleBackups(rows.count - 1) }
        let values = Dictionary(zip(rows[0], rows[1])) { first, _ in first }
        guard let size = values["expanded_size_bytes"].flatMap({ Int64($0) }), size >= 0,
            let offset = values["wal_segment_offset_backup_start"].flatMap({ UInt64($0) }),
            let file = values["wal_segment_backup_start"], let start = Self.lsn(walFileName: file, offset: offset)
        else { throw .unreadable }
        self.expandedSizeInBytes = size
        self.startLSN = start
    }

    /// Computes the LSN from a WAL file name and an offset. WAL-E supports only 16 MB segments. The name has eight
    /// hexadecimal digits each for the timeline, the high half of the LSN and the segment number. Patroni's version of
    /// this computation drops the last digit of the LSN (TOOL-081).
    private static func lsn(walFileName: Substring, offset: UInt64) -> LSN? {
        guard walFileName.utf8.count == 24, offset < 1 << 24,
            let high = UInt64(walFileName.dropFirst(8).prefix(8), radix: 16),
            let number = UInt64(walFileName.dropFirst(16), radix: 16), number < 256
        else { return nil }
        return LSN(high << 32 | number << 24 | offset)
    }

    /// Returns whether restoring this backup is cheaper than a base backup of the leader. That is the case if the WAL
    /// to replay is below both thresholds.
    func isWorthRestoring(walBytesToReplay wal: Int64, thresholdMegabytes: Int, thresholdPercentage: Int) -> Bool {
        Double(wal) < Double(thresholdMegabytes) * 1_048_576
            && Double(wal) < (Double(expandedSizeInBytes) * Double(thresholdPercentage) / 100).rounded(.down)
    }
}
