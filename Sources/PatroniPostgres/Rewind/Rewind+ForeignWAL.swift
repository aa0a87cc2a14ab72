// Removes WAL that a stopped server has but must not replay, because it is not part of the leader's history.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension Rewind {
    /// Removes received but unreplayed WAL and history files if they belong to a newer timeline that is not in the
    /// leader's history. The timeline can be foreign even if its ID equals the leader's.
    ///
    /// The files must be removed because a starting server follows the newest timeline in `pg_wal`, regardless of its
    /// control data. pg_rewind does not remove them, because that WAL was never replayed.
    func removeWALNotInLeaderHistory(
        after local: LocalWALEnd, leaderTimeline: Timeline, leaderHistory history: TimelineHistory?,
        leader: ServerAddress,
        by deadline: Moment
    ) async {
        let wal = server.files.walDirectory
        let found = await offPool { HistoryFile.newest(in: wal) }
        guard let (newest, own) = found, newest > local.timeline else { return }
        let pieces = DivergenceCheck.unreplayedTimelineRanges(
            after: local, newestLocalTimeline: newest, ownHistory: own, leaderTimeline: leaderTimeline,
            leaderHistory: history)
        for piece in pieces ?? [] {
            let response = await compareWAL(of: piece, ours: [newest], theirs: [leaderTimeline], leader, by: deadline)
            guard case .different = response else { continue }
            return await removeWALFiles(after: local.timeline, in: wal)
        }
        if pieces == nil { await removeWALFiles(after: local.timeline, in: wal) }
    }

    /// Prevents a rewound server from replaying its diverged WAL again.
    ///
    /// pg_rewind keeps the local segment that contains `fork`. If the source has already removed its own version,
    /// PostgreSQL falls back to the local one, and replays it to its end. This method creates the source's version as a
    /// promotion does, from the WAL before `fork`. The recovery then waits there for the rest.
    func hideDivergedWAL(after fork: DivergencePoint) async {
        let wal = server.files.walDirectory
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(wal) { () throws(FileError) in
                guard let (newest, history) = HistoryFile.newest(in: wal),
                    let local = try? WALDirectory(wal, timelines: fork.localTimelines)
                else { return }
                let segment = local.segment(of: fork.lsn)
                let owner = history.withoutUnreachedTimelines.rows.first { segment < local.segment(of: $0.switchpoint) }
                let name = WALRange(start: fork.lsn, count: 0)
                    .segmentFileName(on: owner?.timeline ?? newest, segmentSize: local.segmentSize)
                guard !FileReading.exists(wal.appending(name)), let kept = local.fileName(of: segment) else { return }
                let count = Int(fork.lsn.rawValue % local.segmentSize)
                // PostgreSQL removes a leftover file with this prefix.
                let temporary = wal.appending("xlogtemp.patroni")
                try DurableFile.remove(temporary)
                try FileCopy.createSparseCopy(
                    at: temporary, of: wal.appending(kept), copyingFirstBytes: count,
                    mode: GroupAccess.fileMode(in: wal))
                try DurableFile.move(temporary, to: wal.appending(name))
            }
        } catch { logger.error("could not exclude the diverged WAL from the recovery: \(error)") }
    }

    private func removeWALFiles(after timeline: Timeline, in wal: FilePath) async {
        do throws(FileError) {
            let removed = try await changeFileUnlessJobCancelled(wal) { () throws(FileError) -> Int in
                try HistoryFile.removeWAL(after: timeline, in: wal)
            }
            logger.warning(
                """
                removed \(removed) WAL file(s) that belong to timelines later than \(timeline) and are not in the \
                leader's history
                """
            )
        } catch { logger.error("could not remove WAL files that are not in the leader's history: \(error)") }
    }
}
