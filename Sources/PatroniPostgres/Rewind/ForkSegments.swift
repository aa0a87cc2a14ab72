// Completes the first segment of a new timeline from the file of its parent.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// After a timeline switch, a replica streams the segment of the fork again from its start, into a file of the new timeline.
/// PostgreSQL prefers that file even if the transfer was interrupted, and then lacks WAL that the replica has confirmed.
enum ForkSegments {
    private static let chunkSize: UInt64 = 16 << 20

    /// Call it before a start as a replica, and before a promotion. A running WAL receiver writes the same bytes.
    static func complete(in wal: FilePath) async throws(JobFailure) {
        do throws(FileError) { try await offPool { () throws(FileError) in try completeFiles(in: wal) } } catch {
            throw JobFailure("could not complete the first WAL segment of a timeline: \(error)")
        }
    }

    private static func completeFiles(in wal: FilePath) throws(FileError) {
        guard let newest = HistoryFile.newest(in: wal) else { return }
        let timelines = newest.history.rows.map(\.timeline) + [newest.timeline]
        guard let size = try? WALDirectory(wal, timelines: timelines).segmentSize else { return }
        for (index, row) in newest.history.rows.enumerated() {
            let start = LSN(row.switchpoint.rawValue / size * size)
            func file(_ timeline: Timeline) -> FilePath {
                wal.appending(WALRange(start: start, count: 0).segmentFileName(on: timeline, segmentSize: size))
            }
            // A timeline without WAL of its own has no file.
            guard FileReading.exists(file(timelines[index + 1])),
                let parent = timelines[...index].last(where: { FileReading.exists(file($0)) })
            else { continue }
            let (source, target) = (file(parent), file(timelines[index + 1]))
            let chunks = stride(from: 0, to: row.switchpoint.rawValue % size, by: Int(chunkSize)).map {
                (offset: Int($0), count: Int(min(chunkSize, row.switchpoint.rawValue % size - $0)))
            }
            let differing = chunks.filter { read($0, of: source) != read($0, of: target) }
            // The parent's file is the incomplete one if the segment has come from the archive.
            guard !differing.isEmpty,
                WALDirectory.isIntact(from: start, to: row.switchpoint, on: [parent], in: wal) == true,
                WALDirectory.isIntact(from: start, to: row.switchpoint, on: [timelines[index + 1], parent], in: wal)
                    != true
            else { continue }
            for chunk in differing {
                let bytes = try FileReading.readRange(of: source, from: chunk.offset, count: chunk.count)
                try DurableFile.overwrite(target, at: chunk.offset, with: bytes)
            }
        }
    }

    private static func read(_ chunk: (offset: Int, count: Int), of file: FilePath) -> [UInt8]? {
        try? FileReading.readRange(of: file, from: chunk.offset, count: chunk.count)
    }
}
