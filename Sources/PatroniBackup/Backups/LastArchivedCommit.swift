// Finds the time at which a recoverable range ends.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

/// The time at which a segment was archived can be hours after its last commit, if the repository was down.
struct LastArchivedCommit {
    let pgBackRest: PgBackRest
    let lineage: WALLineage
    let workDirectory: FilePath

    private static let maximumDownloadSize: UInt64 = 128 << 20

    /// Returns the time of the last transaction up to the end of `last`, or nil if the last segments have none or
    /// cannot be read.
    func time(upTo last: WALSegmentName) async -> WallTime? {
        let directory = workDirectory.appending("scan-" + String(SystemInfo.randomNumber, radix: 16))
        guard await offPool({ (try? FileTree.create(directory)) != nil }) else { return nil }
        let end = lineage.number(of: last)
        var time: WallTime?
        for distance in 0..<min(end, max(1, Self.maximumDownloadSize / lineage.segmentSize)) where time == nil {
            guard let events = await events(in: lineage.segment(end - distance), directory) else { break }
            time = events.compactMap(\.transactionTime).max()
        }
        await offPool { try? FileTree.remove(directory) }
        return time
    }

    private func events(in segment: WALSegmentName, _ directory: FilePath) async -> [WALEvent]? {
        let file = directory.appending("segment")
        let arguments = [segment.description, file.string]
        guard (try? await pgBackRest.archivingSynchronously.run("archive-get", arguments)) != nil else { return nil }
        return await offPool {
            let header = try? WALFileHeader(try FileReading.readRange(of: file, from: 0, count: WALFileHeader.size))
            return header.map { SegmentFiles(header: $0, files: [file]).events() }
        }
    }
}
