// WAL that a stopped server has received, hasn't replayed, and must not follow: the leader never wrote it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension Rewind {
    /// A server that starts follows the newest timeline that its files know of, whatever its control data say. If that is
    /// not the leader's, though it may have the same number, its files are removed, as pg_rewind would do, which sees no
    /// need to act here. What they hold was never replayed.
    func removeForeignWAL(
        after local: LocalPosition, _ leaderTimeline: Timeline, _ history: TimelineHistory?, _ leader: ServerAddress,
        by deadline: Moment
    ) async {
        let wal = server.files.wal
        let found = await offPool { HistoryFile.newest(in: wal) }
        guard let (newest, own) = found, newest > local.timeline else { return }
        let pieces = DivergenceCheck.unreplayed(
            after: local, newest: newest, own, leaderTimeline: leaderTimeline, history: history)
        for piece in pieces ?? [] {
            let answer = await bytes(of: piece, ours: [newest], theirs: [leaderTimeline], leader, by: deadline)
            guard case .different = answer else { continue }
            return await remove(after: local.timeline, wal)
        }
        if pieces == nil { await remove(after: local.timeline, wal) }
    }

    private func remove(after timeline: Timeline, _ wal: FilePath) async {
        do throws(FileError) {
            let removed = try await changeOffPool(wal) { () throws(FileError) -> Int in
                try HistoryFile.removeWAL(after: timeline, in: wal)
            }
            logger.warning(
                "removed \(removed) WAL files that were received after timeline \(timeline) and that the leader never wrote"
            )
        } catch { logger.error("WAL that the leader never wrote could not be removed: \(error)") }
    }
}
