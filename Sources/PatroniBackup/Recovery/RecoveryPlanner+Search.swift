// Searches the archived WAL for the records that determine a recovery's stop point.

import PatroniClusterModel
import PatroniSupport

extension RecoveryPlanner {
    /// Returns the restore point with this name that was created last. A higher timeline can begin with older WAL, so
    /// the other branches are searched too.
    mutating func findRestorePoint(_ name: String, along only: WALLineage?) async throws(BackupError) -> (
        timeline: Timeline, lsn: LSN, time: WallTime
    ) {
        var newest: (lineage: WALLineage, lsn: LSN, time: WallTime)?
        for segment in archive.segments where only?.contains(segment) ?? (tree.history(of: segment.timeline) != nil) {
            if let newest {
                if newest.lineage.contains(segment) { continue }
                // The margin allows for the clock of the repository.
                if let archived = try await archiveTime(of: segment), archived + .seconds(3600) < newest.time {
                    continue
                }
            }
            let lineage = if let only { only } else { try lineage(of: segment.timeline) }
            for event in try await events(in: segment, along: lineage) {
                guard case .restorePoint(name, let time) = event.kind, newest.map({ $0.time < time }) ?? true else {
                    continue
                }
                newest = (lineage, event.lsn, time)
            }
        }
        guard let newest else { throw BackupError("could not find \(RestoreTarget.name(name)) in the archive") }
        return (newest.lineage.timeline, newest.lsn, newest.time)
    }

    /// Returns the newest commit of this transaction or subtransaction. Each branch assigns the same IDs again.
    mutating func findCommit(of id: UInt64, along lineage: WALLineage) async throws(BackupError) -> WALEvent {
        for segment in archive.segments where lineage.contains(segment) {
            for event in try await events(in: segment, along: lineage).reversed() {
                if case .transactionEnd(_, let committed) = event.kind,
                    committed.contains(UInt32(truncatingIfNeeded: id))
                {
                    return event
                }
            }
        }
        throw BackupError(
            "could not find a commit of transaction \(id) in the archive of timeline \(lineage.timeline)",
            hint:
                "The transaction might be older than the archive. If a restore or a failover has removed it, use --timeline."
        )
    }

    /// Returns whether the archive has a commit until `time` on the part of a timeline that follows its switchpoint.
    mutating func hasDiscardedCommit(after fork: TimelineHistory.Row, until time: WallTime)
        async throws(BackupError) -> Bool
    {
        guard let lineage = try? lineage(of: fork.timeline) else { return false }
        var number = fork.switchpoint.rawValue / segmentSize
        while archive.segments.contains(lineage.segment(number)) {
            for event in try await events(in: lineage.segment(number), along: lineage)
            where event.lsn >= fork.switchpoint {
                if case .transactionEnd(let end, let committed) = event.kind, !committed.isEmpty { return end <= time }
            }
            number += 1
        }
        return false
    }

    /// Returns the last transaction that ended at or before `time`, and the next one. It is a binary search, because
    /// each segment has to be downloaded.
    mutating func transactions(around time: WallTime, in range: WALRange) async throws(BackupError)
        -> (last: WALEvent?, next: WALEvent?)
    {
        var (low, high) = (range.segments.lowerBound, range.segments.upperBound + 1)
        var (last, next): (WALEvent?, WALEvent?)
        while low < high {
            let middle = (low + high) / 2
            var (number, found): (UInt64, [WALEvent]) = (middle, [])
            while found.isEmpty, number < high {
                found = try await events(in: range.lineage.segment(number), along: range.lineage)
                    .filter { $0.transactionTime != nil }
                number += 1
            }
            let earlier = found.prefix { $0.transactionTime ?? time <= time }
            (last, next) = (earlier.last ?? last, found.dropFirst(earlier.count).first ?? next)
            if earlier.isEmpty {
                high = middle
            } else {
                low = earlier.count == found.count ? number : high
            }
        }
        return (last, next)
    }

    mutating func lastEvent(in range: WALRange, where matches: (WALEvent) -> Bool) async throws(BackupError)
        -> WALEvent?
    {
        for number in range.segments.reversed() {
            let events = try await events(in: range.lineage.segment(number), along: range.lineage)
            if let event = events.last(where: matches) { return event }
        }
        return nil
    }

    mutating func events(in segment: WALSegmentName, along lineage: WALLineage) async throws(BackupError)
        -> [WALEvent]
    {
        let next = lineage.segment(lineage.number(of: segment) + 1)
        return try await scanner.events(in: segment, next: archive.segments.contains(next) ? next : nil)
    }
}
