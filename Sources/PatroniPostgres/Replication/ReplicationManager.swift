// Controls the local replica's WAL receiver and the upstream from which it streams.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@PostgresActor
struct ReplicationManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let controller: PostmasterController
    private let slots: SlotManager
    private let rebuilder: any ReplicaRebuilding
    private let snapshotWait: SnapshotWaitProbe
    private let formerPrimary: FormerPrimaryRecovery

    init(
        _ base: BaseComponents, controller: PostmasterController, slots: SlotManager, rebuilder: any ReplicaRebuilding,
        formerPrimary: FormerPrimaryRecovery
    ) {
        self.formerPrimary = formerPrimary
        self.slots = slots
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        log = base.log
        self.controller = controller
        self.rebuilder = rebuilder
        snapshotWait = base.snapshotWait
    }

    /// Returns whether the replica needs a reload or a restart to follow `upstream`. Recovery settings that the agent
    /// wrote and reloaded are assumed to be in effect. PostgreSQL is queried only if the agent found it already running
    /// (HA-254, HA-260).
    func compareRecoverySettings(with upstream: Upstream, by deadline: Moment) async -> RecoverySettingsStatus {
        guard let server = try? await instance.server() else { return .upToDate }
        if formerPrimary.needsRestart(following: upstream) { return .endsIsolation }
        if formerPrimary.needsComparison, upstream != .nobody, !instance.cluster.isStandbyCluster {
            return .endsIsolation
        }
        if !slots.abandonedSlots(following: upstream).isEmpty { return .needsRestart }
        let desired = writer.recoverySettings(for: upstream, server)
        if let recovery = writer.writtenRecoverySettings {
            // Before PostgreSQL 14, a change of restore_command requires a restart (HA-256).
            let isNewArchive = recovery.parameters["restore_command"] != desired.parameters["restore_command"]
            return recovery == desired
                ? .upToDate : isNewArchive && server.version < 140_000 ? .needsRestart : .needsReload
        }
        let running: RunningRecoverySettings
        do throws(SQLError) {
            running = try await RunningSettings.readRecoverySettings(
                ServerConfiguration(server), try await connections.maintenanceConnection(by: deadline), by: deadline)
        } catch {
            if await tracker.runningPostmaster?.status(by: deadline) == .starting {
                return await isStartingWithOtherUpstream(than: desired, server) ? .needsRestart : .upToDate
            }
            // If the server rejects the connection, its settings cannot be verified and are rewritten instead.
            if LoginRefusal(error) != nil { return .needsReload }
            log.warning(
                "could not read the recovery settings to check that this replica follows the correct server: \(error)")
            return .upToDate
        }
        let change = RecoveryConfiguration.requiredChange(
            to: desired, from: running, server, isFirstCheck: writer.wasServerFoundRunning)
        for reason in change.reasons { log.info("recovery settings must be updated: \(reason)") }
        switch change {
        case .none:
            writer.recordRunningRecoverySettings(desired)
            return .upToDate
        case .reload: return .needsReload
        case .restart: return .needsRestart
        }
    }

    /// A former primary needs no upstream to start, and must not have one.
    private func isStartingWithOtherUpstream(than desired: RecoverySettings, _ server: LocalServer) async -> Bool {
        guard await !offPool({ FormerPrimaryRecovery.isPending(in: server.files) }),
            let inFile = try? await connectionInFile(server)
        else { return false }
        return ["host", "port"].contains { inFile[$0] != desired.upstream?[$0] }
    }

    /// Returns `primary_conninfo` as postgresql.conf has it. The result is empty if the server has no upstream.
    private func connectionInFile(_ server: LocalServer) async throws(JobFailure) -> ConnectionString {
        do throws(FileError) {
            let setting = try await ServerConfiguration(server).readParameters()["primary_conninfo"]
            return setting.flatMap(ConnectionString.init(parsing:)) ?? [:]
        } catch { throw JobFailure(error.description) }
    }

    func configuredUpstream() async throws(JobFailure) -> Upstream {
        let connection = try await connectionInFile(instance.server())
        guard let host = connection["host"] else { return .nobody }
        let address = Endpoint(host: host, port: connection["port"].flatMap { Int($0) } ?? 5432)
        var member = Member(name: MemberName(address.description))
        member.connectionURL = "postgres://\(address)/\(connection["dbname"] ?? "")"
        return .member(member)
    }

    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        guard restart else {
            try await writer.changeUpstream(to: upstream)
            if let endpoint = upstream.member?.endpoint {
                Task { await restartWALReceiver(unlessConnectedTo: endpoint) }
            }
            return
        }
        controller.limitArchiver(skipping: .backlog)
        try await controller.stop(.fast, by: nil)
        await slots.removeAbandonedSlots(following: upstream)
        try await controller.start(.standby(upstream), timeout: instance.settings.startTimeout)
    }

    /// Resumes WAL replay if PostgreSQL paused it because a setting such as `max_connections` is lower than on the
    /// primary. A pause requested by an operator is kept. The running values are compared, because the configuration
    /// files might already contain higher ones (HA-137).
    func resumeReplay(by deadline: Moment) async {
        guard let report = try? await instance.controlDataReader.pgControldataOutput(by: deadline) else { return }
        let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        do throws(SQLError) {
            let connection = try await connections.maintenanceConnection(by: deadline)
            let rows = try await RunningSettings.read(
                ServerParameters.namesOfLimitsThatMustCoverPrimary, connection, by: deadline)
            let running = Parameters(rows.map { ($0.name, $0.setting) })
            guard ServerParameters.raisedToPrimaryValues(running, controlData: lines).parameters != running else {
                return
            }
            log.info("Resuming paused WAL replay for PostgreSQL 14+")
            _ = try await connection.query("SELECT pg_catalog.pg_wal_replay_resume()", by: deadline)
        } catch { log.warning("could not resume WAL replay: \(error)") }
    }

    func terminateSessionsBlockingReplay(by deadline: Moment) async {
        await RecoveryConflict.terminateSessions(
            blocking: "synchronous replication", on: connections.statusInspector, by: deadline, log: log)
    }

    func prewarm(_ replicas: [Member], by deadline: Moment) async {
        guard let server = try? await instance.server() else { return }
        await CachePrewarmer(server: server, primary: connections.maintenanceConnectionString, time: time, log: log)
            .prewarm(replicas, by: deadline)
    }

    // MARK: the WAL receiver

    /// A reload wakes the startup process, which otherwise waits for `wal_retrieve_retry_interval`.
    func reconnectWALReceiverNow() async { try? tracker.reload() }

    func restartWALReceiver() async -> Bool { await tracker.postmaster?.terminateReceivers() ?? 0 > 0 }

    /// PostgreSQL keeps its WAL receiver if `primary_conninfo` changes during a timeline switch, so the replica would
    /// continue to stream from its former upstream server. Does nothing if the setting has changed again.
    private func restartWALReceiver(unlessConnectedTo endpoint: Endpoint) async {
        await time.sleep(until: time.now + .seconds(2))
        let rows = try? await SQLConnection.queryOnce(
            connections.maintenanceConnectionString,
            "SELECT sender_host, sender_port, pg_catalog.current_setting('primary_conninfo') FROM pg_catalog.pg_stat_wal_receiver",
            by: time.now + .seconds(2), time: time)
        let expected = " host=\(endpoint.host) port=\(endpoint.port) "
        guard let row = rows?.first, let host = row[0], let port = row[1], " \(row[2] ?? "") ".contains(expected),
            " host=\(host) port=\(port) " != expected
        else { return }
        log.warning("restarting the WAL receiver, because it is still connected to the former upstream server")
        _ = await tracker.postmaster?.terminateReceivers()
    }

    /// Stops the WAL receiver, which flushes the received WAL before it exits. The receiver is signalled directly,
    /// because it might be blocked on a dead connection. The startup process is signalled repeatedly, because it can
    /// miss the new settings. A server that has not applied them would start another receiver.
    func stopWALReceiver(by deadline: Moment) async throws(JobFailure) {
        try await follow(.nobody, restart: false)
        while time.now < deadline {
            guard let postmaster = tracker.postmaster else { throw JobFailure("PostgreSQL is not running") }
            if await postmaster.terminateReceivers() > 0 {
                try? tracker.reload()
            } else if await isTrue("pg_catalog.current_setting('primary_conninfo') = ''", by: deadline),
                await postmaster.terminateReceivers() == 0
            {
                return
            }
            await time.sleep(until: time.now + .milliseconds(10))
        }
        throw JobFailure("it has not exited, or PostgreSQL has not cleared primary_conninfo")
    }

    /// After a syntax error or an unknown parameter, PostgreSQL applies no setting at all.
    func canReload(by deadline: Moment) async -> Bool {
        await isTrue("EXISTS (SELECT FROM pg_catalog.pg_file_settings WHERE applied)", by: deadline)
    }

    private func isTrue(_ condition: String, by deadline: Moment) async -> Bool {
        (try? await connections.statusInspector.query("SELECT \(condition)", by: deadline))?.first?[0] == "t"
    }

    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure? {
        guard let server = try? await instance.server() else { return nil }
        let recovery = writer.recoverySettings(for: upstream, server)
        guard let connection = recovery.upstream else { return nil }
        let obstacle: StreamingFailure?
        if let running = try? await connections.statusInspector.queryRunningServer(by: deadline) {
            guard let standby = running.standby, let timeline = running.timeline,
                let size = await connections.walSegmentSize(by: deadline)
            else { return nil }
            let position = standby.position.rawValue
            obstacle = await StreamProbe(
                upstream: connection, slot: recovery.parameters["primary_slot_name"], timeline: timeline,
                startLSN: LSN(position - position % size)
            ).findStreamingObstacle(by: deadline, time: time)
        } else {
            let removed = await findRemovedWAL(forStartFrom: connection, by: deadline)
            // A failure of the archive can be brief, and then is no reason to replace the data.
            let hasRestoreCommand = recovery.parameters["restore_command"]?.isEmpty == false
            let advice = "unless restore_command supplies that segment, reinitialize this member"
            obstacle = removed.map { hasRestoreCommand ? .recoverable("\($0); \(advice)") : .walRemoved($0) }
        }
        // A cascading replica tries the leader first.
        return upstream.member?.role == .primary ? obstacle.flatMap(rebuilder.reinterpret) : obstacle
    }

    /// Returns the upstream server's error if it has removed the segment that a starting replica is waiting for. For
    /// example, pg_rewind succeeds even if its source lacks the WAL after the fork.
    private func findRemovedWAL(forStartFrom connection: ConnectionString, by deadline: Moment) async -> String? {
        guard let postmaster = tracker.runningPostmaster, await postmaster.status(by: deadline) == .starting,
            let first = await snapshotWait.replayPosition(of: postmaster), first.isWaiting
        else { return nil }
        // PostgreSQL tries `pg_wal`, `restore_command` and streaming again within `wal_retrieve_retry_interval`.
        await time.sleep(until: time.now + .seconds(6))
        guard let second = await snapshotWait.replayPosition(of: postmaster), second == first,
            let source = try? await UpstreamServer(connection, time: time)
        else { return nil }
        // The segment in which a timeline ends is read from its successor.
        let segment = first.segmentStart.rawValue / source.segmentSize
        let timeline = source.history.rows.first { segment < $0.switchpoint.rawValue / source.segmentSize }?.timeline
        let obstacle = await source.streamingObstacle(atSegment: segment, on: timeline ?? source.timeline)
        return if case .walRemoved(let reason) = obstacle { reason } else { nil }
    }
}

extension ReplicationManager: ReplicationControl {}
