// Compares a range of the local WAL with the leader's, to detect different timelines that have the same ID.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

extension Rewind {
    /// Compares the local WAL with the leader's byte by byte, because equal timeline IDs do not prove an equal history.
    /// If the WAL cannot be read, the result is unknown, and the caller relies on the timeline IDs alone.
    func compareWAL(
        of part: TimelineRange, ours: [Timeline], theirs: [Timeline], _ leader: ServerAddress, by deadline: Moment
    ) async -> WALComparison {
        let found: WALComparison
        do throws(SQLError) {
            let connection = try await SQLConnection.open(sourceConnection(leader), by: deadline, time: time)
            found = await WALComparator(walDirectory: server.files.walDirectory, leader: connection)
                .compare(
                    part, laterLocalTimelines: ours.filter { $0 > part.timeline },
                    laterLeaderTimelines: theirs.filter { $0 > part.timeline },
                    by: deadline)
            await connection.close()
        } catch { found = .unknown("\(error)") }
        if case .unknown(let reason) = found {
            logger.info("could not compare the local WAL with the leader's to check for divergence: \(reason)")
        }
        return found
    }

    /// Returns whether the archive continues a former primary's WAL, which ends with `part`. That server cannot have archived
    /// its incomplete last segment, so a match shows that it is a copy of the server that did.
    func isContinuedInArchive(_ part: TimelineRange) async -> Bool {
        let wal = server.files.walDirectory
        guard let command = server.restoreCommand,
            let size = await offPool({ try? WALDirectory(wal, timelines: [part.timeline]).segmentSize }),
            part.end.rawValue % size != 0,
            let last = WALRange.samples(from: part.begin, to: part.end, segmentSize: size).last
        else { return false }
        let read = { @Sendable (file: FilePath) in
            try? FileReading.readRange(of: file, from: last.offsetInSegment(segmentSize: size), count: last.count)
        }
        let name = last.segmentFileName(on: part.timeline, segmentSize: size)
        let archived = try? await binaries.inspectArchivedFile(
            name, using: command, in: server.files.dataDirectory, as: .archivedSegment, by: time.now + .seconds(60),
            read)
        return await offPool { archived != nil && archived == read(wal.appending(name)) }
    }

    /// Returns whether pg_rewind has left a backup label. It is pending until the next start, which renames it.
    func hasRewindLabel(isPending: Bool) async -> Bool {
        let label = server.files.dataDirectory.appending(isPending ? "backup_label" : "backup_label.old")
        return await offPool { (try? FileReading.text(label))?.contains("BACKUP METHOD: pg_rewind") ?? false }
    }

    /// Returns whether pg_rewind might have left the minimum recovery point beyond the end of the local WAL.
    func isRewoundBeyondLocalWAL(by deadline: Moment) async -> Bool {
        if await hasRewindLabel(isPending: true) { return true }
        return await hasRewindLabel(isPending: false) ? await lacksWALForConsistency(by: deadline) : false
    }

    /// Returns whether the WAL before the minimum recovery point has a later checkpoint than the last restartpoint. pg_rewind
    /// might begin there, although a replica that was stopped during its crash recovery has not replayed up to it.
    func hasCheckpoint(after control: ControlData) async -> Bool {
        guard let last = control.checkpoint, let timeline = control.timeline, let end = control.minimumRecoveryEnd
        else { return false }
        return await offPool {
            guard let wal = try? WALDirectory(server.files.walDirectory, timelines: [timeline]) else { return false }
            var reader = WALReader(wal.header, wal, from: last)
            while let record = reader.next(), record.startLSN < end {
                // The first two record types of this resource manager are the checkpoints.
                if record.startLSN > last, record.resourceManager == WALRecord.ResourceManagerID.xlog,
                    record.info & 0xE0 == 0
                {
                    return true
                }
            }
            return false
        }
    }

    /// Returns whether the local WAL ends before the minimum recovery point, so that pages might reflect WAL that is missing.
    ///
    /// pg_rewind reads the source's insert LSN after it has copied the WAL files, and records that LSN as the minimum
    /// recovery point. That point can therefore be beyond the local WAL, and beyond the WAL that the source has flushed.
    func lacksWALForConsistency(by deadline: Moment) async -> Bool {
        guard let control = try? await controlDataReader.read(by: deadline), !control.state.wasPrimary,
            let needed = control.minimumRecoveryEnd, let checkpoint = control.checkpoint,
            let timeline = control.timeline
        else { return false }
        let wal = server.files.walDirectory
        let own = control.newestTimeline ?? timeline
        let last = await offPool { () -> LastWALRecord? in
            // The newest history file can belong to a sibling timeline, so the scan begins on the server's own.
            let start = own == timeline ? nil : HistoryFile.read(own, in: wal)?.history.rows.last?.switchpoint
            return start.flatMap { UnreplayedWALScanner.findLastRecord(in: wal, from: $0, on: own) }
                ?? UnreplayedWALScanner.findLastRecord(in: wal, from: checkpoint, on: timeline)
        }
        // The WAL of a later timeline says nothing about the end of the server's own.
        return last.map { $0.timeline <= own && $0.end < needed } ?? false
    }
}
