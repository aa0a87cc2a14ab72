// Finds the end of the WAL of a primary that was shut down cleanly.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension ControlDataReader {
    /// Returns the shutdown checkpoint recorded in `data`, or nil unless a primary was shut down cleanly (HA-320).
    package func shutdownCheckpoint(_ data: ControlData, by deadline: Moment) async -> ShutdownCheckpoint? {
        guard data.state == .shutDown, let location = data.checkpoint, let timeline = data.timeline else { return nil }
        // With archiving on, a WAL segment switch directly precedes the shutdown checkpoint, which is then the first
        // record of a segment. Run pg_waldump to confirm the switch only if the checkpoint is at that offset. Segments
        // are at least 1 MiB.
        guard location.rawValue % Self.minimumSegmentSize == Self.segmentHeaderSize,
            let checkpoint = await record(at: location, timeline, by: deadline), checkpoint.resourceManager == "XLOG",
            checkpoint.description.hasPrefix("CHECKPOINT_SHUTDOWN"),
            let previous = await record(at: checkpoint.previous, timeline, by: deadline),
            previous.resourceManager == "XLOG",
            previous.description == "SWITCH"
        else { return ShutdownCheckpoint(location: location) }
        return ShutdownCheckpoint(location: location, lastLeaderLSN: checkpoint.previous)
    }

    private static let minimumSegmentSize: UInt64 = 1 << 20
    /// The size of the page header that precedes the first record of a segment.
    private static let segmentHeaderSize: UInt64 = 40

    private func record(at position: LSN, _ timeline: Timeline, by deadline: Moment) async -> WALDumpRecord? {
        let arguments = [
            "--path=\(dataDirectory.appending("pg_wal"))", "-t", "\(timeline)", "-s", "\(position)", "-n", "1",
        ]
        let result = try? await binaries.run(.walDump, arguments, english: true, by: deadline)
        guard let record = result.flatMap({ WALDumpRecord($0.output) }), record.lsn == position else { return nil }
        return record
    }
}

/// One line of pg_waldump output.
struct WALDumpRecord: Sendable, Hashable {
    var resourceManager: String
    var lsn: LSN
    var previous: LSN
    var description: String

    /// Parses `rmgr: XLOG  len (rec/tot): …, lsn: 0/16B3740, prev 0/16B3708, … desc: CHECKPOINT_SHUTDOWN …`.
    init?(_ line: String) {
        func word(after label: String) -> String? {
            line.firstRange(of: label).map { found in
                String(line[found.upperBound...].drop(while: \.isWhitespace).prefix { !$0.isWhitespace && $0 != "," })
            }
        }
        guard let manager = word(after: "rmgr:"), let position = word(after: "lsn:").flatMap({ LSN($0) }),
            let previous = word(after: "prev ").flatMap({ LSN($0) }), let text = line.firstRange(of: "desc: ")
        else { return nil }
        self.resourceManager = manager
        self.lsn = position
        self.previous = previous
        description = line[text.upperBound...].trimmed
    }
}
