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

    /// Returns whether the server has been rewound or restored, and has not reached a consistent state since.
    ///
    /// pg_rewind reads the source's insert LSN after it has copied the WAL files, and records that LSN as the minimum
    /// recovery point. That point can therefore be beyond the local WAL, and beyond the WAL that the source has flushed.
    func isAwaitingConsistency(by deadline: Moment) async -> Bool {
        if (try? await controlDataReader.read(by: deadline))?.backupStart != nil { return true }
        let label = server.files.dataDirectory.appending("backup_label")
        return await offPool { (try? FileReading.text(label))?.contains("BACKUP METHOD: pg_rewind") ?? false }
    }

    /// Returns whether an inconsistent server lacks WAL that its pages might already reflect. Crash recovery would accept that,
    /// and pg_rewind would then miss those pages.
    func lacksWALForConsistency(by deadline: Moment) async -> Bool {
        guard await isAwaitingConsistency(by: deadline), let control = try? await controlDataReader.read(by: deadline),
            let needed = control.minimumRecoveryEnd, let checkpoint = control.checkpoint,
            let timeline = control.timeline
        else { return false }
        let wal = server.files.walDirectory
        return await offPool { UnreplayedWALScanner.findEnd(in: wal, from: checkpoint, on: timeline) } ?? .zero < needed
    }
}
