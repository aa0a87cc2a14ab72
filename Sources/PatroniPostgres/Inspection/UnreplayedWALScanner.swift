// The WAL that a restarted replica has on disk and has not replayed yet.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

/// Scans `pg_wal` to find how much WAL a restarted replica has. PostgreSQL reports no received LSN until it has
/// replayed everything in `pg_wal` and started its WAL receiver. The end of the WAL on disk does not move during that
/// time, so one scan per postmaster is enough.
actor UnreplayedWALScanner {
    private let directory: FilePath
    private let time: any TimeSource
    private var scan: (postmasterStart: WallTime?, end: PendingValue<LSN>)?

    init(dataDirectory: FilePath, time: any TimeSource) {
        directory = dataDirectory.appending("pg_wal")
        self.time = time
    }

    /// Returns `status` with the last LSN in `pg_wal` added, if the server is a replica whose received LSN is unknown.
    /// Until the scan finishes, the replica is reported as starting, so that it does not enter an election with too low
    /// an LSN.
    nonisolated func addingEndOfLocalWAL(to status: ServerStatus, by deadline: Moment) async -> ServerStatus {
        guard var server = status.running, var progress = server.standby, let timeline = server.timeline,
            progress.received == nil || server.loginRefusal != nil && !progress.isStreaming
        else { return status }
        let pending = await startOrReuseScan(
            from: progress.position, on: timeline, postmasterStart: server.postmasterStartTime)
        guard let end = await pending.value(by: deadline, time: time) else { return .starting }
        if end > progress.position { progress.endOfLocalWAL = end }
        server.recovery = .standby(progress)
        return .running(server)
    }

    private func startOrReuseScan(from position: LSN, on timeline: Timeline, postmasterStart: WallTime?)
        -> PendingValue<LSN>
    {
        // Reuse the previous scan if it is for the same postmaster. If the postmaster's start time is unknown, reuse
        // only a scan that is still running, because a completed scan might be for an earlier postmaster.
        if let scan, scan.postmasterStart == postmasterStart, postmasterStart != nil || scan.end.resolvedValue == nil {
            return scan.end
        }
        let end = PendingValue<LSN>()
        scan = (postmasterStart, end)
        Task { [directory] in
            end.resolve(await offPool { Self.findEnd(in: directory, from: position, on: timeline) ?? position })
        }
        return end
    }

    /// Returns the end of the last complete record that recovery would reach from `position`. Returns nil if there is
    /// none or the WAL format is unknown. This call blocks, and calls `onRead` after each read of a segment file.
    static func findEnd(
        in directory: FilePath, from position: LSN, on timeline: Timeline, onRead: @escaping @Sendable () -> Void = {}
    ) -> LSN? {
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
            if let end = findEnd(in: wal, from: start) { return end }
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
