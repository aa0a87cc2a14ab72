// The backups in a stanza, and the time ranges to which they can be recovered.

import PatroniClusterModel
import PatroniSupport

package struct BackupCatalog: Sendable, Hashable {
    /// Why a backup is not a starting point for a recovery of the current timeline, or `ok`.
    package enum Status: String, Sendable {
        case ok
        case previousVersion = "previous major version"
        case abandonedTimeline = "abandoned timeline"
        case missingWAL = "WAL missing"
        case pageErrors = "page checksum errors"
        case failedTest = "restore test failed"
    }

    package struct Entry: Sendable, Hashable {
        package var backup: StanzaInfo.Backup
        package var status: Status
    }

    /// A period without missing WAL.
    package struct Range: Sendable, Hashable {
        package var start: WallTime
        /// The time of the last commit. If that is unknown, it is the time at which the last segment was archived.
        package var end: WallTime
        package var lastSegment: WALSegmentName
        /// The segment after ``lastSegment``, if the archive lacks it but has later WAL.
        package var missingSegment: WALSegmentName?
    }

    package private(set) var entries: [Entry] = []
    /// Oldest first.
    package private(set) var ranges: [Range] = []

    init(_ info: StanzaInfo, archive: ArchivedWAL, lineage: WALLineage, tests: RestoreTestRecord? = nil) {
        let newest = archive.segments.first(where: lineage.contains).map(lineage.number) ?? 0
        for backup in info.backups {
            let status: Status =
                if backup.databaseID != info.currentDatabase?.id {
                    .previousVersion
                } else if !lineage.contains(backup.stopSegment) {
                    .abandonedTimeline
                } else if tests?.hasFailed(backup) == true {
                    .failedTest
                } else if !addRange(from: backup, archive, lineage, newestSegment: newest) {
                    .missingWAL
                } else {
                    backup.hasPageErrors ? .pageErrors : .ok
                }
            entries.append(Entry(backup: backup, status: status))
        }
    }

    /// Extends each range, which initially ends at its start, to the end time of its last segment.
    mutating func extendRanges(to endTimes: [WALSegmentName: WallTime]) {
        for (index, range) in ranges.enumerated() {
            ranges[index].end = max(range.start, endTimes[range.lastSegment] ?? range.start)
        }
    }

    /// Returns false if the archive lacks WAL that makes the backup consistent.
    private mutating func addRange(
        from backup: StanzaInfo.Backup, _ archive: ArchivedWAL, _ lineage: WALLineage, newestSegment: UInt64
    ) -> Bool {
        let stop = lineage.number(of: backup.stopSegment)
        if let last = ranges.last, stop <= lineage.number(of: last.lastSegment) { return true }
        guard let last = lineage.lastConsecutiveSegment(from: backup.startSegment, in: archive),
            lineage.number(of: last) >= stop
        else { return false }
        // The stop time is truncated, so the backup is certainly consistent only one second later.
        let (start, next) = (backup.stopTime + .seconds(1), lineage.number(of: last) + 1)
        ranges.append(
            Range(
                start: start, end: start, lastSegment: last,
                missingSegment: next < newestSegment ? lineage.segment(next) : nil))
        return true
    }

    var json: JSONObject {
        let backups = entries.map { entry -> JSON in
            let backup = entry.backup
            return [
                "label": .string(backup.label), "type": .string(backup.type.rawValue),
                "started": .string(backup.startTime.iso8601()), "finished": .string(backup.stopTime.iso8601()),
                "timeline": .int(Int64(backup.stopSegment.timeline.rawValue)),
                "database_bytes": .int(backup.databaseSize.bytes), "stored_bytes": .int(backup.storedSize.bytes),
                "status": .string(entry.status.rawValue),
            ]
        }
        let recoverable = ranges.map { range -> JSON in
            [
                "from": .string(range.start.iso8601()), "to": .string(range.end.iso8601()),
                "last_segment": .string(range.lastSegment.description),
                "missing_segment": JSON(range.missingSegment?.description),
            ]
        }
        return ["backups": .array(backups), "recoverable": .array(recoverable)]
    }
}
