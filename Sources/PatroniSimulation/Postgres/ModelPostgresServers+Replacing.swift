// Creates and installs the model data directories of restores and major upgrades.

import PatroniClusterModel
import PatroniSupport

extension ModelPostgresServers {
    /// Returns the server's data as it was `bytes` of WAL ago, cleanly shut down on a new timeline.
    mutating func recoveredCopy(of id: ServerID, discarding bytes: UInt64, on timeline: Timeline, at moment: Moment)
        -> ModelDataDirectory?
    {
        advance(to: moment)
        guard let files = servers[id.index].files else { return nil }
        let target = LSN(files.wal.end.rawValue - min(bytes, files.wal.end.rawValue))
        return directory(continuing: files.wal.upTo(target), on: timeline, as: files.systemIdentifier)
    }

    /// Returns the result of pg_upgrade, which has a new system identifier, or nil unless the server was shut down cleanly.
    mutating func upgradedCopy(of id: ServerID, on timeline: Timeline, at moment: Moment) -> ModelDataDirectory? {
        advance(to: moment)
        guard servers[id.index].phase == .stopped, let files = servers[id.index].files, files.state == .shutDown,
            let identifier = newSystemIdentifier()
        else { return nil }
        return directory(continuing: files.wal, on: timeline, as: identifier)
    }

    private mutating func directory(continuing wal: ModelWAL, on timeline: Timeline, as identifier: SystemIdentifier)
        -> ModelDataDirectory
    {
        var wal = wal
        wal.beginBranch(newPromotionID(), timeline)
        let checkpoint = wal.end
        wal.extend(to: LSN(checkpoint.rawValue + Self.checkpointRecordSize))
        return ModelDataDirectory(
            systemIdentifier: identifier, state: .shutDown, checkpoint: checkpoint, checkpointTimeline: timeline,
            wal: wal, replayed: wal.end, newestTimelineWithHistoryFile: timeline)
    }

    /// Swaps the data directory for `files`. Throws if the server is running.
    mutating func replaceData(on id: ServerID, with files: ModelDataDirectory, at moment: Moment) throws(ModelFailure) {
        try removeData(on: id, at: moment)
        installDataDirectory(files, on: id.index, retainingWALFrom: files.checkpoint)
        if files.state == .shutDown, !files.hasBackupLabel { servers[id.index].ownPromotionID = files.wal.promotionID }
    }
}
