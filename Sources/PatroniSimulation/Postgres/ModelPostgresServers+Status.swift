// The status that model servers report: pg_controldata, the status query and pg_stat_replication.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A row of pg_stat_replication.
package struct ModelReplicationStatus: Sendable, Hashable {
    package var name: MemberName
    package var isStreaming: Bool
    package var syncState: String
    package var flushed: LSN
    package var replayed: LSN
}

extension ModelPostgresServers {
    package func directory(of id: ServerID) -> DataDirectoryState {
        let server = servers[id.index]
        // Report an incomplete base backup as an empty directory, because the agent removes such remains.
        if server.hasIncompleteBaseBackup { return .empty }
        return server.files.map { .initialized(controlData(of: $0)) } ?? .empty
    }

    /// Returns the server's status as the agent would see it. A frozen server is reported as unresponsive immediately,
    /// and the caller simulates the query timeout.
    package func status(of id: ServerID) -> ServerStatus {
        let server = servers[id.index]
        guard server.hasPostmaster, let files = server.files else { return .stopped }
        if server.isFrozen { return .unresponsive("no answer in time") }
        guard server.acceptsConnections else { return .starting }
        let recovery: RunningServer.RecoveryState =
            server.phase == .primary ? .primary(position: server.walEnd) : .standby(progress(of: id.index, files))
        return .running(
            RunningServer(
                recovery: recovery, timeline: files.wal.timeline, version: settings.serverVersionNumber,
                postmasterStartTime: WallTime(microseconds: server.startedAt / 1000)))
    }

    private func progress(of index: Int, _ files: ModelDataDirectory) -> StandbyProgress {
        let server = servers[index]
        let upstream = server.receiver.connectionNumber == nil ? nil : server.upstream?.index
        let replayed =
            server.phase == .standby ? min(files.replayed, server.replayStalledAt ?? LSN(.max)) : files.replayed
        var progress = StandbyProgress(
            received: server.receiver.hasReceivedWALSinceStart || upstream != nil ? files.wal.end : nil,
            replayed: replayed,
            replicationState: upstream == nil ? nil : "streaming", upstream: upstream.map { servers[$0].endpoint },
            latestUpstreamLSN: upstream.map {
                servers[$0].lsnHistory.position(at: now - link(from: $0, to: index).latencyNanoseconds)
            })
        if settings.reportsEndOfLocalWAL, progress.received == nil, files.wal.end > replayed {
            progress.endOfLocalWAL = files.wal.end
        }
        if upstream == nil, progress.position > replayed {
            progress.lastRecord = LastWALRecord(timeline: files.wal.timeline, end: files.wal.end)
        }
        return progress
    }

    /// Stalls or resumes WAL replay on a replica. A promotion replays all WAL even if replay is stalled.
    mutating func setReplayStalled(_ isStalled: Bool, _ id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].replayStalledAt = isStalled ? servers[id.index].files?.replayed : nil
    }

    /// Returns the connected replicas, or nil if the server does not respond.
    package func replicationStatuses(of id: ServerID) -> [ModelReplicationStatus]? {
        let server = servers[id.index]
        guard server.acceptsConnections, !server.isFrozen else { return nil }
        let words =
            server.phase == .primary ? server.syncRule.syncStates(server.senders) : server.senders.map { _ in "async" }
        return zip(server.senders, words).map { sender, word in
            ModelReplicationStatus(
                name: servers[sender.replicaIndex].name, isStreaming: sender.isStreaming, syncState: word,
                flushed: sender.flushed, replayed: sender.replayed)
        }
    }

    /// Returns the primary's synchronous replication status. Returns nil on a replica and if the server does not
    /// respond.
    package func synchronousStatus(of id: ServerID) -> SynchronousStatus? {
        guard servers[id.index].phase == .primary, let streams = replicationStatuses(of: id) else { return nil }
        return SynchronousStatus(
            standbyNames: servers[id.index].synchronousStandbyNames ?? "", synchronousCommitLevel: "on",
            endOfWAL: servers[id.index].walEnd,
            streams: streams.map {
                StandbyStream(
                    name: $0.name, isStreaming: $0.isStreaming, syncState: $0.syncState, written: $0.flushed,
                    flushed: $0.flushed, replayed: $0.replayed)
            })
    }

    package func slotPositions(of id: ServerID) -> [String: LSN] {
        let server = servers[id.index]
        return Dictionary(server.slots.map { ($0.name, position(of: $0, on: id.index)) }, uniquingKeysWith: { $1 })
    }

    /// The shutdown checkpoint of a primary that was stopped cleanly.
    package func shutdownCheckpoint(of id: ServerID) -> ShutdownCheckpoint? {
        guard let files = servers[id.index].files, files.state == .shutDown else { return nil }
        return ShutdownCheckpoint(location: files.checkpoint)
    }

    /// Returns the start of a running server's timeline, or nil on the first timeline.
    package func timelineStart(of id: ServerID) -> TimelineHistory.Row? {
        let server = servers[id.index]
        guard server.phase.acceptsConnections, !server.isFrozen, let log = server.files?.wal else { return nil }
        return log.history.rows.last { $0.timeline < log.timeline }
    }

    /// Returns the contents of the timeline's history file, or nil if the server has no history file for that timeline.
    package func history(of timeline: Timeline, on id: ServerID) -> TimelineHistory? {
        guard let log = servers[id.index].files?.wal, log.timeline == timeline else { return nil }
        return log.history
    }
}
