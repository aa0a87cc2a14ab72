// An incomplete WAL record at the timeline switch point, which keeps a replica from following the new leader.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

/// A WAL record that a failed primary wrote only partly. This happens if the primary fails while writing a record
/// across a segment boundary, typically on a full volume.
///
/// The new leader's timeline begins at the start of this record. A replica that has the first part keeps requesting the
/// rest from the next segment, and is stuck until the new leader reaches that segment. pg_rewind does not help, because
/// it detects no divergence.
struct TornRecord: Sendable, Hashable {
    var timeline: Timeline
    var lsn: LSN
    var segmentSize: UInt64

    private static let pageSize: UInt64 = 8192

    /// Returns the incomplete record that blocks the replica `standby`, or nil if there is none. A replica is blocked
    /// if it has replayed exactly up to the timeline switch point and is requesting WAL beyond the leader's current
    /// LSN.
    static func find(
        on standby: RunningServer, segmentSize: UInt64, leader: ConnectionString, by deadline: Moment,
        time: any TimeSource = SystemClock()
    ) async -> TornRecord? {
        guard let timeline = standby.timeline, let progress = standby.standby, !progress.isReplayPaused else {
            return nil
        }
        let requested = LSN(progress.position.rawValue / segmentSize * segmentSize)
        guard requested > progress.replayed,
            let connection = try? await SQLConnection.open(leader, by: deadline, time: time),
            let identity = try? await ReplicationCommands.identifySystem(connection, by: deadline),
            identity.timeline > timeline, identity.lsn < requested,
            let text = try? await ReplicationCommands.timelineHistory(identity.timeline, on: connection, by: deadline)
        else { return nil }
        let history: TimelineHistory? = TimelineHistory(historyFile: text)
        guard history?.rows.first(where: { $0.timeline == timeline })?.switchpoint == progress.replayed else {
            return nil
        }
        return TornRecord(timeline: timeline, lsn: progress.replayed, segmentSize: segmentSize)
    }

    /// Sets the record's length to zero, which marks the end of WAL and needs no free space. The server must be
    /// stopped. This call blocks.
    func erase(in walDirectory: FilePath) throws(FileError) {
        let piece = WALRange(start: lsn, count: 4)
        let path = walDirectory.appending(piece.segmentFileName(on: timeline, segmentSize: segmentSize))
        var offset = piece.offsetInSegment(segmentSize: segmentSize)
        // A record that starts a page follows the page header, which is longer on the first page of a segment.
        if lsn.rawValue % Self.pageSize == 0 { offset += offset == 0 ? WALFileHeader.size : 24 }
        try DurableFile.overwrite(path, at: Int(offset), with: [UInt8](repeating: 0, count: piece.count))
    }
}
