// Determines the state of a replica that has consistent data, but does not accept connections yet.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A replica starts hot standby only when the WAL shows a complete list of the running transactions. A transaction with
/// more than 64 subtransactions prevents that until it ends. The replica streams in the meantime, and can be promoted.
@PostgresActor
final class SnapshotWaitProbe {
    /// In a normal start, the server accepts connections much sooner after it has begun to stream.
    private static let minimumWait = Duration.seconds(2)

    private let instance: LocalInstance
    private let time: any TimeSource
    /// PostgreSQL starts a WAL receiver only after it has replayed its local WAL.
    private var firstReceiver: (postmasterPID: Int32, seenAt: Moment)?

    init(instance: LocalInstance, time: any TimeSource) {
        self.instance = instance
        self.time = time
    }

    /// Returns the status of such a replica, or nil if the server is in any other state.
    func observe(_ postmaster: Postmaster, by deadline: Moment) async -> RunningServer? {
        guard await postmaster.status(by: deadline) == .starting else { return nil }
        let isStreaming = await postmaster.children().contains { $0.isWALReceiver && $0.sentLSN != nil }
        if isStreaming, firstReceiver?.postmasterPID != postmaster.pid { firstReceiver = (postmaster.pid, time.now) }
        guard let firstReceiver, firstReceiver.postmasterPID == postmaster.pid,
            time.now - firstReceiver.seenAt >= Self.minimumWait,
            let control = try? await instance.controlDataReader.read(by: deadline), control.state == .inArchiveRecovery,
            control.backupStart == nil,
            let consistent = control.minimumRecoveryEnd, let checkpoint = control.checkpoint,
            let timeline = control.newestTimeline
        else { return nil }
        let wal = instance.settings.dataDirectory.appending("pg_wal")
        let found = await offPool(by: deadline, time: time) {
            UnreplayedWALScanner.findEnd(in: wal, from: max(checkpoint, consistent), on: timeline)
        }
        guard let end = found ?? nil, end >= consistent else { return nil }
        var server = RunningServer(
            recovery: .standby(
                StandbyProgress(received: end, replayed: consistent, replicationState: isStreaming ? "streaming" : nil)),
            timeline: timeline, version: instance.version ?? 130_000)
        server.loginRefusal = .awaitingSnapshot
        return server
    }
}
