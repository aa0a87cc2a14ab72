// Checks and prepares a replica that is to link its table files into the upgraded cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

@PostgresActor
final class ReplicaLinker {
    /// The replay is given up if it has made no progress for this long, or has slept for this long before one record.
    private static let stallTimeout = Duration.seconds(30)
    /// The limit on sleep for a replica that can only find more WAL in `pg_wal` or in the archive.
    private static let idleTimeout = Duration.seconds(2)
    private static let replayQuery = """
        SELECT pg_catalog.pg_last_wal_replay_lsn() AS replayed, pg_catalog.pg_is_wal_replay_paused() AS paused,
               pg_catalog.pg_last_wal_receive_lsn() > $1::pg_lsn
                OR EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming') AS expects_wal
        """
    /// A query can block the replay indefinitely, and the shutdown that follows ends it anyway.
    private static let terminationQuery = """
        SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
        WHERE backend_type = 'client backend' AND pid <> pg_catalog.pg_backend_pid() AND xact_start IS NOT NULL
        """

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let progress: RebuildTracker
    private let time: any TimeSource

    init(_ base: BaseComponents) {
        (instance, tracker, connections) = (base.instance, base.tracker, base.connections)
        (progress, time) = (base.rebuildProgress, base.time)
    }

    func obstacle(following leader: Member?) async -> String? {
        if let program = await offPool({ BundleArchive.programs.first { SystemInfo.findExecutable($0) == nil } }) {
            return "the program \"\(program)\" is not installed on \(instance.name)"
        }
        do throws(JobFailure) {
            let server = try await requireUndelayedServer()
            guard let leader else { return nil }
            guard let address = leader.endpoint.map(ServerAddress.init) else { return "the leader has no address" }
            if await query(Self.replayQuery, "0/0")?.bool("paused") == true { return "its replay is paused" }
            let files = try await LeaderFiles(of: address, for: server, time: time)
            await files.close()
            let hasChecksums = try await readFingerprint()["Data page checksum version"] != "0"
            return hasChecksums == files.hasChecksums ? nil : "its data checksum setting differs from the primary's"
        } catch { return error.explanation }
    }

    func replay(to bundle: UpgradeBundle) async throws(JobFailure) {
        _ = try await requireUndelayedServer()
        var (position, sleepTime, sleepLimit) = (LSN.zero, Duration.zero, Self.idleTimeout)
        var (activity, sampledAt, lastProgress) = (ReplayActivity(), time.now, time.now)
        while tracker.isRunning, !Task.isCancelled {
            let row = await query(Self.replayQuery, "\(bundle.finalCheckpoint)")
            let replayed = row?.lsn("replayed") ?? position
            if replayed > bundle.finalCheckpoint { return }
            if let row { sleepLimit = row.bool("expects_wal") ? Self.stallTimeout : Self.idleTimeout }
            let previous = exchange(&activity, with: await tracker.sampleReplayActivity())
            let now = time.now
            if activity.hasProgressed(since: previous) { lastProgress = now }
            if activity.isSleeping { sleepTime += now - sampledAt }
            if replayed > position { (position, sleepTime, lastProgress) = (replayed, .zero, now) }
            sampledAt = now
            if row?.bool("paused") == true || sleepTime > sleepLimit || now - lastProgress > Self.stallTimeout {
                // The control file decides about a server that does not respond.
                if row == nil { return }
                throw JobFailure(
                    "its replay has stopped at \(position), before the primary's shutdown at \(bundle.finalCheckpoint)")
            }
            if sleepTime > .milliseconds(500) { _ = await query(Self.terminationQuery) }
            await time.sleep(until: time.now + .milliseconds(100))
        }
    }

    func verifyStoppedReplica(for bundle: UpgradeBundle) async throws(JobFailure) {
        try await readFingerprint().requireReplica(matching: bundle.finalControlValues)
    }

    func report(method: String?, isTentative: Bool) {
        if let method, isTentative { return progress.attempt(method: method) }
        progress.method = method.map(Redaction.redactText)
    }

    func deleteBundle() async {
        let file = AgentFile.upgradeBundle.path(in: instance.settings.dataDirectory)
        await offPool { try? DurableFile.remove(file) }
    }

    /// Returns nil after an error.
    private func query(_ sql: String, _ parameters: String...) async -> SQLRow? {
        try? await SQLConnection.queryOnce(
            connections.maintenanceConnectionString, sql, parameters, by: time.now + .seconds(10), time: time
        ).first
    }

    private func requireUndelayedServer() async throws(JobFailure) -> LocalServer {
        let server = try await instance.server()
        let isDelayed = await offPool {
            MemberConfiguration(server: server, layout: UpgradeLayout(dataDirectory: server.settings.dataDirectory))
                .isDelayedReplica
        }
        if isDelayed { throw JobFailure("it is a delayed replica") }
        return server
    }

    private func readFingerprint() async throws(JobFailure) -> ControlFingerprint {
        try await ControlFingerprint(of: instance.settings.dataDirectory, binaries: instance.binaries, time: time)
    }
}

extension ReplicaLinker: ReplicaLinking {}
