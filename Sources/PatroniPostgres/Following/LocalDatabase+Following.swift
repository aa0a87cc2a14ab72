// Which server the standby streams from.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    /// Settings that this agent has written and loaded are in force; only a server that was found running is asked (HA-254,
    /// HA-260).
    package func compare(with upstream: Upstream, by deadline: Moment) async -> UpstreamState {
        guard let server = try? await server() else { return .asWanted }
        let wanted = recoverySettings(for: upstream, server)
        if let recovery {
            // Before PostgreSQL 14 a new restore_command counts only from a start on (HA-256).
            let isNewArchive = recovery.parameters["restore_command"] != wanted.parameters["restore_command"]
            return recovery == wanted
                ? .asWanted : isNewArchive && server.version < 140_000 ? .needsRestart : .needsReload
        }
        let running: RunningRecovery
        do throws(SQLError) {
            running = try await RunningSettings.recovery(
                ServerConfiguration(server), try await workConnection(by: deadline), by: deadline)
        } catch {
            // Only the server could tell what is in force, and it refuses the login: so the settings are written anew.
            if LoginRefusal(error) != nil { return .needsReload }
            log.warning("the recovery settings could not be read: \(error)")
            return .asWanted
        }
        let change = RecoveryConfiguration.change(to: wanted, from: running, server, isFirstLook: isFound)
        for reason in change.reasons { log.info("recovery settings: \(reason)") }
        switch change {
        case .none:
            recovery = wanted
            return .asWanted
        case .reload: return .needsReload
        case .restart: return .needsRestart
        }
    }

    package func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        if restart {
            try await stop(.fast, by: nil)
            try await start(.standby(upstream), timeout: settings.startTimeout)
            return
        }
        let server = try await server()
        let recovery = recoverySettings(for: upstream, server)
        // What was read from a server that was found running lacks every setting that is waiting for a restart.
        if isFound { written = Parameters() }
        var wanted = WantedConfiguration(parameters: await parametersInForce(server), recovery: recovery)
        wanted.keepsExistingRecovery = false
        try await write(wanted, server)
        do throws(PostmasterError) { try postmaster?.reload() } catch { throw JobFailure(error.description) }
        isFound = false
    }

    /// A WAL receiver without WAL may wait for a host that doesn't answer, with others behind it in the list: libpq's attempt has
    /// no deadline. Then the host that answers goes first. Returns true when that changes the settings.
    func chooseHost(of upstream: Upstream, by deadline: Moment) async -> Bool {
        guard case .remote(let remote) = upstream, remote.hasSeveralHosts, let address = ServerAddress(remote),
            let connection = try? await SQLConnection.open(
                settings.replicationConnection(to: address), by: deadline, time: time)
        else { return false }
        let place = await connection.place
        await connection.close()
        guard let place, address.beginning(with: place) != address.beginning(with: answeringHost) else { return false }
        answeringHost = place
        log.warning("\(place) answers, and not the hosts before it: streaming from there")
        news.yield()
        return true
    }

    /// The recovery settings for this upstream.
    func recoverySettings(for upstream: Upstream, _ server: LocalServer) -> RecoverySettings {
        switch upstream {
        case .remote(let remote):
            RecoveryConfiguration.following(remote: remote, server, useSlots: cluster.useSlots, first: answeringHost)
        case .member, .nobody:
            RecoveryConfiguration.following(
                upstream.member, server, useSlots: cluster.useSlots, in: cluster.standbyCluster)
        }
    }

    /// The parameters in the files; on a standby they may have been raised above the configured ones (CFG-250).
    func parametersInForce(_ server: LocalServer) async -> Parameters {
        if !written.isEmpty { return written }
        let wanted = wantedParameters(server)
        guard let report = try? await reader.report(by: time.now + .seconds(5)) else { return wanted }
        let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        return ServerParameters.raisedForStandby(wanted, controlData: lines).parameters
    }

    /// An operator's own pause of replay stays: PostgreSQL pauses by itself only when its settings are lower than its WAL
    /// requires. Only the server knows the settings in force: its files may have higher ones already, for the next start
    /// (HA-137).
    package func resumeReplay(by deadline: Moment) async {
        guard let report = try? await reader.report(by: deadline) else { return }
        let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        do throws(SQLError) {
            let connection = try await workConnection(by: deadline)
            let rows = try await RunningSettings.read(ServerParameters.neededByWAL, connection, by: deadline)
            let running = Parameters(rows.map { ($0.name, $0.setting) })
            guard ServerParameters.raisedForStandby(running, controlData: lines).parameters != running else { return }
            log.info("Resuming paused WAL replay for PostgreSQL 14+")
            _ = try await connection.query("SELECT pg_catalog.pg_wal_replay_resume()", by: deadline)
        } catch { log.warning("the replay could not be resumed: \(error)") }
    }

}
