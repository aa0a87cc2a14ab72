// Archives the WAL that a failed primary left unarchived.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL
import SystemPackage

/// A replica marks every streamed segment as archived. If the primary fails before it has archived a segment, the
/// promoted replica therefore never archives it, and no recovery can pass that point.
struct ArchiveRepair: Sendable {
    private let pgBackRest: PgBackRest
    private let primary: PrimaryState
    private let walDirectory: FilePath
    private let workDirectory: FilePath

    init(of stanza: MemberStanza, on primary: PrimaryState, using pgBackRest: PgBackRest) {
        (self.pgBackRest, self.primary) = (pgBackRest.archivingSynchronously, primary)
        (walDirectory, workDirectory) = (stanza.walDirectory, stanza.workDirectory)
    }

    struct Outcome: Sendable {
        var archivedFiles: [String] = []
        /// The number of the last segment that is neither in the archive nor in `pg_wal`.
        var lastLostSegment: UInt64?
    }

    /// Archives the missing history files, and the missing segments from `first` on that are still in `pg_wal`.
    func run(in database: StanzaInfo.Database, from first: WALSegmentName?) async throws(BackupError) -> Outcome {
        // Read the queue before the archive, so that a segment that is archived in between is in one of the two.
        let (queue, timelines) = await offPool {
            (
                Set((try? FileReading.entryNames(in: walDirectory.appending("archive_status"))) ?? []),
                HistoryFile.timelines(in: walDirectory)
            )
        }
        let archive = try await pgBackRest.archivedWAL(of: database)
        let lineage = primary.lineage
        var outcome = Outcome()
        for number in min(first.map(lineage.number) ?? .max, primary.currentSegment)..<primary.currentSegment {
            let segment = lineage.segment(number)
            if archive.segments.contains(segment) || queue.contains("\(segment).ready") { continue }
            if try await push(segment) {
                outcome.archivedFiles.append(segment.description)
            } else {
                outcome.lastLostSegment = number
            }
        }
        // The newest file goes first, so that a placeholder for a skipped timeline is never the newest in the archive.
        for timeline in timelines.sorted(by: >)
        where timeline <= lineage.timeline && !archive.historyFiles.contains(timeline) {
            let file = HistoryFile.path(of: timeline, in: walDirectory)
            try await pgBackRest.run("archive-push", [file.string])
            outcome.archivedFiles.append(file.fileName)
        }
        return outcome
    }

    /// Returns false if `pg_wal` no longer has the segment.
    func push(_ segment: WALSegmentName) async throws(BackupError) -> Bool {
        let copy = workDirectory.appending("patroni-archive-repair").appending(segment.description)
        let result = await Result.of { () async throws(BackupError) -> Bool in
            guard try await offPool({ () throws(BackupError) in try self.copy(segment, to: copy) }) else {
                return false
            }
            try await pgBackRest.run("archive-push", [copy.string], by: SystemClock().now + .seconds(600))
            return true
        }
        await offPool { try? DurableFile.remove(copy) }
        return try result.get()
    }

    /// Copies the segment, because a checkpoint can recycle the original during the upload. This call blocks.
    private func copy(_ segment: WALSegmentName, to copy: FilePath) throws(BackupError) -> Bool {
        let (source, size) = (walDirectory.appending(segment.description), primary.lineage.segmentSize)
        guard FileReading.exists(source) else { return false }
        do throws(FileError) {
            try DurableFile.remove(copy)
            try FileTree.create(copy.parent)
            try FileCopy.createSparseCopy(at: copy, of: source, copyingFirstBytes: Int(size))
            let header = try? WALFileHeader(try FileReading.readRange(of: copy, from: 0, count: WALFileHeader.size))
            // PostgreSQL renames a segment before it overwrites it.
            return header?.startLSN == LSN(primary.lineage.number(of: segment) * size) && FileReading.exists(source)
        } catch {
            if FileReading.exists(source) { throw BackupError("\(error)") }
            return false
        }
    }
}
