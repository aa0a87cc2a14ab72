// Reports a replica that is waiting for a snapshot in the same way as `SnapshotWaitProbe`.

import PatroniClusterModel
import PatroniSupport

extension SimulatedServer {
    private static let minimumSnapshotWait = Duration.seconds(2)

    /// Returns the status of a consistent replica that accepts no connections, or nil if the real probe would report none.
    func probeSnapshotWait() -> RunningServer? {
        let server = world.postgresServers[id]
        guard server.isAwaitingSnapshot, server.phase.acceptsConnections, let files = server.files else { return nil }
        let isStreaming = server.receiver.connectionNumber != nil
        if agentProcess.firstSnapshotWait?.startCount != server.startCount,
            isStreaming || world.plan.injectedBug != .reportsSnapshotWaitOnlyIfStreaming
        {
            agentProcess.firstSnapshotWait = (server.startCount, time.now)
        }
        guard let first = agentProcess.firstSnapshotWait, first.startCount == server.startCount,
            time.now - first.seenAt >= Self.minimumSnapshotWait
        else { return nil }
        let progress = StandbyProgress(
            received: files.wal.end, replayed: files.minimumRecoveryEnd,
            replicationState: isStreaming ? "streaming" : nil)
        var running = RunningServer(
            recovery: .standby(progress), timeline: files.wal.timeline,
            version: world.postgresServers.settings.serverVersionNumber)
        running.loginRefusal = .awaitingSnapshot
        return running
    }
}
