// Finds the point at which this server's history diverges from the leader's. The WAL after it is lost when the server
// is rewound or reinitialized.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport

package struct DivergencePoint: Sendable, Hashable {
    /// The last timeline that both servers share.
    package var timeline: Timeline
    package var lsn: LSN
    /// This server's timelines, newest first.
    package var localTimelines: [Timeline]
    package var systemIdentifier: SystemIdentifier
    /// A lower bound for the end of this server's WAL, from its control data.
    package var minimumLocalWALEnd: LSN

    package init(
        timeline: Timeline, lsn: LSN, localTimelines: [Timeline], systemIdentifier: SystemIdentifier,
        minimumLocalWALEnd: LSN
    ) {
        self.timeline = timeline
        self.lsn = lsn
        self.localTimelines = localTimelines
        self.systemIdentifier = systemIdentifier
        self.minimumLocalWALEnd = minimumLocalWALEnd
    }
}

package enum DivergencePointSearchResult: Sendable, Hashable {
    /// The server has not diverged. All of its WAL is part of the leader's history.
    case notDiverged
    case diverged(DivergencePoint)
    case unknown(String)
}

extension Rewind {
    /// Finds the point at which this server diverged from the leader. The server must be stopped.
    package func findDivergencePoint(from leader: ServerAddress, by deadline: Moment) async
        -> DivergencePointSearchResult
    {
        let control: ControlData
        do throws(ControlDataError) { control = try await controlDataReader.read(by: deadline) } catch {
            return .unknown("\(error)")
        }
        guard let own = control.newestTimeline else { return .unknown("the control file contains no timeline") }
        let ownHistory = await offPool { [wal = server.files.walDirectory] in HistoryFile.read(own, in: wal)?.history }
        let identity: SystemIdentity
        var history: TimelineHistory?
        do throws(SQLError) {
            let connection = try await SQLConnection.open(
                server.settings.replicationConnection(to: leader), by: deadline, time: time)
            identity = try await ReplicationCommands.identifySystem(connection, by: deadline)
            if identity.timeline > Timeline(1) {
                history = TimelineHistory(
                    historyFile: try await ReplicationCommands.timelineHistory(
                        identity.timeline, on: connection, by: deadline))
            }
            await connection.close()
        } catch { return .unknown("could not read the leader's timeline history: \(error)") }
        guard identity.systemIdentifier == control.systemIdentifier else {
            return .unknown("\(leader) belongs to a different database cluster (system identifier mismatch)")
        }
        let reached = [control.checkpoint, control.minimumRecoveryEnd].compactMap { $0 }.max() ?? .zero
        let timelines = [own] + (ownHistory?.rows.map(\.timeline).filter { $0 < own }.reversed() ?? [])
        func at(_ timeline: Timeline, _ position: LSN) -> DivergencePointSearchResult {
            .diverged(
                DivergencePoint(
                    timeline: timeline, lsn: position, localTimelines: timelines,
                    systemIdentifier: control.systemIdentifier,
                    minimumLocalWALEnd: reached)
            )
        }
        // Compare only the timeline histories, by passing the maximum LSN as the end of both servers' WAL. The point of
        // divergence does not depend on how much WAL either server has.
        let unbounded = LocalWALEnd.standby(own, replayed: LSN(.max))
        guard
            let common = DivergenceCheck.lastCommonRange(
                unbounded, leaderTimeline: identity.timeline, history: history, ownHistory: ownHistory,
                leaderEnd: LSN(.max))
        else { return .unknown("the local timeline history and the leader's have no common ancestor") }
        if common.end != LSN(.max) { return at(common.timeline, common.end) }
        // The history files show no divergence. Compare the WAL contents as well, because two independent promotions
        // might have chosen the same timeline ID.
        let part = TimelineRange(
            timeline: common.timeline, begin: common.begin, end: min(max(reached, common.begin), identity.lsn))
        guard part.begin > .zero, part.begin < part.end else { return .notDiverged }
        let bytes = await compareWAL(of: part, ours: [own], theirs: [identity.timeline], leader, by: deadline)
        guard case .different = bytes else { return .notDiverged }
        return at(timelines.dropFirst().first ?? own, common.begin)
    }
}
