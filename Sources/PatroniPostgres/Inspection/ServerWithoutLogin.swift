// What is known of a running server that refuses this agent's login: its control file, its processes, a replication login.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Replication has users, addresses and lines in pg_hba.conf of its own, so its login often still works. A primary is
/// recognised without it, too; a standby whose position is not known can't be compared with others.
struct ServerWithoutLogin: Sendable {
    /// How the running server is reached.
    var settings: PostgresSettings
    var reader: ControlDataReader
    var postmaster: Postmaster
    /// As in `server_version_num`.
    var version: Int
    /// What the same postmaster said while it accepted the agent's login.
    var last: RunningServer?

    /// Nil: the server accepts no connections, or is a standby whose position is not known.
    func look(_ refusal: LoginRefusal, by deadline: Moment, time: any TimeSource) async -> RunningServer? {
        guard await postmaster.status(by: deadline) == .ready, let control = try? await reader.read(by: deadline) else {
            return nil
        }
        // The control file has one of these states before the server accepts its first connection.
        guard control.state == .inProduction || control.state == .inArchiveRecovery else { return nil }
        let isPrimary = control.state == .inProduction
        let known = last?.isPrimary == isPrimary ? last : nil
        var identity = await identify(by: min(deadline, time.now + .milliseconds(500)), time)
        // The login has reached another server.
        if identity?.systemIdentifier != control.systemIdentifier { identity = nil }
        if identity == nil, !isPrimary { return nil }
        let processes = await postmaster.children()
        let position =
            identity?.position
            ?? processes.compactMap(\.sentPosition).reduce(
                max(known?.position ?? .zero, control.checkpoint ?? .zero), max)
        var server = RunningServer(
            recovery: .primary(position: position),
            timeline: identity?.timeline ?? known?.timeline ?? control.newestTimeline, version: version,
            postmasterStart: last?.postmasterStart)
        if !isPrimary {
            let replayed = max(known?.standby?.replayed ?? .zero, control.minimumRecoveryEnd ?? .zero)
            server.recovery = .standby(
                StandbyProgress(
                    received: position, replayed: min(replayed, position),
                    replicationState: processes.contains(where: \.isReceiver) ? "streaming" : nil,
                    upstream: known?.standby?.upstream))
        }
        server.refusal = refusal
        return server
    }

    /// Over the agent's own replication login, else over the address that the other members use.
    private func identify(by deadline: Moment, _ time: any TimeSource) async -> SystemIdentity? {
        for connection in [
            settings.localReplicationConnection(), settings.replicationConnection(to: settings.connectAddress),
        ] {
            if let found = try? await ReplicationCommands.identify(connection, by: deadline, time: time) {
                return found
            }
        }
        return nil
    }

}
