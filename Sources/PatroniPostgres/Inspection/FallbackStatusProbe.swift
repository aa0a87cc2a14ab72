// Determines the state of a running server that rejects the agent's login, from its control file, its processes and a
// replication connection.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Determines the status of PostgreSQL when it rejects the agent's SQL connection. A replication connection often still
/// works, because it has its own user, address and pg_hba.conf lines. A primary can be recognized from its control file
/// alone. A replica also needs the replication connection, to report the LSN by which members are compared.
struct FallbackStatusProbe: Sendable {
    /// The settings with which the running server is reachable.
    var settings: PostgresSettings
    var reader: ControlDataReader
    var postmaster: Postmaster
    /// The version in `server_version_num` format.
    var version: Int
    /// The last status that the same postmaster reported while it accepted the agent's login.
    var lastStatus: RunningServer?

    /// Returns the server's status, or nil if it is not accepting connections or is a replica with an unknown LSN.
    func observe(_ refusal: LoginRefusal, by deadline: Moment, time: any TimeSource) async -> RunningServer? {
        guard await postmaster.status(by: deadline) == .ready, let control = try? await reader.read(by: deadline) else {
            return nil
        }
        // A server that accepts connections is always in one of these two states, because it updates the control file
        // before it accepts the first connection.
        guard control.state == .inProduction || control.state == .inArchiveRecovery else { return nil }
        let isPrimary = control.state == .inProduction
        let known = lastStatus?.isPrimary == isPrimary ? lastStatus : nil
        var identity = await identify(by: min(deadline, time.now + .milliseconds(500)), time)
        // A different system identifier means that the connection reached another server.
        if identity?.systemIdentifier != control.systemIdentifier { identity = nil }
        if identity == nil, !isPrimary { return nil }
        // A new agent has no unanswered query that would show a hang.
        if identity == nil, lastStatus == nil, refusal.isForLackOfRoom, await hasBlockedProcess() { return nil }
        let processes = await postmaster.children()
        let position =
            identity?.lsn
            ?? processes.compactMap(\.sentLSN).reduce(
                max(known?.position ?? .zero, control.checkpoint ?? .zero), max)
        var server = RunningServer(
            recovery: .primary(position: position),
            timeline: identity?.timeline ?? known?.timeline ?? control.newestTimeline, version: version,
            postmasterStartTime: lastStatus?.postmasterStartTime)
        if !isPrimary {
            let replayed = max(known?.standby?.replayed ?? .zero, control.minimumRecoveryEnd ?? .zero)
            server.recovery = .standby(
                StandbyProgress(
                    received: position, replayed: min(replayed, position),
                    replicationState: processes.contains(where: \.isWALReceiver) ? "streaming" : nil,
                    upstream: known?.standby?.upstream))
        }
        server.loginRefusal = refusal
        return server
    }

    private func hasBlockedProcess() async -> Bool {
        await offPool { [pid = postmaster.pid] in
            ProcessTable.children(of: pid).compactMap(ActivitySample.Process.init(reading:))
                .contains { $0.isWaitingForLWLock || $0.state == "T" }
        }
    }

    /// Runs IDENTIFY_SYSTEM over the local replication connection, and then over the address that other members use.
    private func identify(by deadline: Moment, _ time: any TimeSource) async -> SystemIdentity? {
        for connection in [
            settings.localReplicationConnection(), settings.replicationConnection(to: settings.connectAddress),
        ] {
            if let found = try? await ReplicationCommands.identifySystem(connection, by: deadline, time: time) {
                return found
            }
        }
        return nil
    }

}
