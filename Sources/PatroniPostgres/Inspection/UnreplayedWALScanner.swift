// The WAL that a replica has on disk and has not replayed yet.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

/// Scans `pg_wal` to find how much WAL a restarted replica has. PostgreSQL reports no received LSN until it has
/// replayed everything in `pg_wal` and started its WAL receiver. The end of the WAL on disk does not move during that
/// time, so one scan per recovery is enough.
actor UnreplayedWALScanner {
    private let dataDirectory: FilePath
    private let directory: FilePath
    private let time: any TimeSource
    private var scan: (sharedMemory: String?, last: PendingValue<LastWALRecord?>)?
    private var receivedWAL: (end: LSN, postmasterStart: WallTime?, last: PendingValue<LastWALRecord?>?)?

    init(dataDirectory: FilePath, time: any TimeSource) {
        self.dataDirectory = dataDirectory
        directory = dataDirectory.appending("pg_wal")
        self.time = time
    }

    /// Returns `status` with the last record in `pg_wal` added, if the server is a replica that has not replayed it. If the
    /// received LSN is unknown, the replica is reported as starting until the scan finishes, so that it does not enter an
    /// election with too low an LSN.
    nonisolated func addingEndOfLocalWAL(to status: ServerStatus, by deadline: Moment) async -> ServerStatus {
        guard var server = status.running, var progress = server.standby, let timeline = server.timeline else {
            return status
        }
        if progress.received == nil || server.loginRefusal != nil && !progress.isStreaming {
            let pending = await startOrReuseScan(from: progress.position, on: timeline, by: deadline)
            guard let found = await pending?.value(by: deadline, time: time) else { return .starting }
            guard let last = found, last.end >= progress.position,
                last.end > progress.replayed || last.timeline > timeline
            else { return status }
            if last.end > progress.position { progress.endOfLocalWAL = last.end }
            progress.lastRecord = last
        } else if progress.position > progress.replayed {
            let pending = await scanReceivedWAL(progress, on: timeline, postmasterStart: server.postmasterStartTime)
            progress.lastRecord =
                await pending?.value(by: min(deadline, time.now + .milliseconds(500)), time: time) ?? nil
        }
        server.recovery = .standby(progress)
        return .running(server)
    }

    /// Returns nil if the disk does not respond.
    private func startOrReuseScan(from position: LSN, on timeline: Timeline, by deadline: Moment) async
        -> PendingValue<LastWALRecord?>?
    {
        // A slow query can have used up the deadline, which must not make a running replica appear to be starting. The other
        // members wait two seconds for a status.
        let sharedMemory = await offPool(by: max(deadline, time.now + .seconds(2)), time: time) { [dataDirectory] in
            PostmasterFile.read(dataDirectory)?.recoveryIdentity
        }
        guard let sharedMemory else { return nil }
        // Without that identity, a completed scan might be from an earlier recovery.
        if let scan, scan.sharedMemory == sharedMemory, sharedMemory != nil || scan.last.resolvedValue == nil {
            return scan.last
        }
        let last = PendingValue<LastWALRecord?>()
        scan = (sharedMemory, last)
        Task { [directory] in
            last.resolve(await offPool { Self.findLastRecord(in: directory, from: position, on: timeline) })
        }
        return last
    }

    /// Scans once for each received LSN. A replica that is streaming is scanned only if it has stopped receiving at a page
    /// boundary, because a WAL sender splits a record nowhere else.
    private func scanReceivedWAL(_ progress: StandbyProgress, on timeline: Timeline, postmasterStart: WallTime?)
        -> PendingValue<LastWALRecord?>?
    {
        let end = progress.position
        let isUnchanged = receivedWAL?.end == end && receivedWAL?.postmasterStart == postmasterStart
        if isUnchanged, let last = receivedWAL?.last { return last }
        receivedWAL = (end, postmasterStart, nil)
        guard !progress.isStreaming || isUnchanged && end.rawValue % 8192 == 0 else { return nil }
        let last = PendingValue<LastWALRecord?>()
        receivedWAL?.last = last
        let replayed = LastWALRecord(timeline: timeline, end: progress.replayed)
        Task { [directory] in
            last.resolve(await offPool { Self.findLastRecord(in: directory, after: replayed, receivedUpTo: end) })
        }
        return last
    }

    /// Returns nil unless the rest of the received WAL is proven to be an incomplete record, because a result that is too low
    /// could let a member win without every commit. This call blocks.
    static func findLastRecord(in directory: FilePath, after replayed: LastWALRecord, receivedUpTo end: LSN)
        -> LastWALRecord?
    {
        let last = findLastRecord(in: directory, from: replayed.end, on: replayed.timeline) ?? replayed
        if last.end >= end { return last }
        guard let wal = try? WALDirectory(directory, timelines: [last.timeline]) else { return nil }
        var reader = WALReader(wal.header, wal, from: last.end)
        return reader.isNextRecordIncomplete(at: end) ? last : nil
    }

    /// Returns the end of ``findLastRecord(in:from:on:onRead:)``. This call blocks.
    static func findEnd(
        in directory: FilePath, from position: LSN, on timeline: Timeline, onRead: @escaping @Sendable () -> Void = {}
    ) -> LSN? {
        findLastRecord(in: directory, from: position, on: timeline, onRead: onRead)?.end
    }

    /// Returns the last complete record that recovery would reach from `position`. Returns nil if there is none or the WAL
    /// format is unknown. This call blocks, and calls `onRead` after each read of a segment file.
    static func findLastRecord(
        in directory: FilePath, from position: LSN, on timeline: Timeline, onRead: @escaping @Sendable () -> Void = {}
    ) -> LastWALRecord? {
        var candidates = [(timeline: timeline, start: position)]
        // The receiver might have followed timeline switches that replay has not reached.
        if let newest = HistoryFile.newest(in: directory),
            let index = newest.history.rows.firstIndex(where: { $0.timeline == timeline && $0.switchpoint >= position })
        {
            let rows = newest.history.rows[index...]
            let later = rows.dropFirst().map(\.timeline) + [newest.timeline]
            candidates += zip(later, rows).map { (timeline: $0, start: $1.switchpoint) }
        }
        for (timeline, start) in candidates.reversed() {
            guard let wal = try? WALDirectory(directory, timelines: [timeline], onRead: onRead) else { return nil }
            if let end = findEnd(in: wal, from: start) { return LastWALRecord(timeline: timeline, end: end) }
        }
        return nil
    }

    /// Returns the end of the last complete record on one timeline. Only the last segments need to be read: the WAL
    /// receiver syncs each segment before it opens the next, so only the last segment can have a gap.
    private static func findEnd(in wal: WALDirectory, from position: LSN) -> LSN? {
        let first = wal.segment(of: position)
        var last = first
        while wal.isSegmentWritten(last + 1) { last += 1 }
        let firstPage = LSN(position.rawValue / wal.header.pageSize * wal.header.pageSize)
        for segment in (first...last).reversed() {
            guard var reader = WALReader(wal.header, wal, firstAfter: max(firstPage, wal.start(of: segment))),
                reader.next() != nil
            else { continue }
            // Segments that arrive during the scan are ignored, so that a slow scan ends on a streaming replica.
            while reader.position < wal.start(of: last + 1), reader.next() != nil {}
            return reader.position
        }
        return nil
    }
}
