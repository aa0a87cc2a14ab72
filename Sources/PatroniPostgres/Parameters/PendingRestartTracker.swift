// Tracks which parameter changes take effect only after a restart.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Maintains the `pending_restart` state. Operators can also change parameters with `ALTER SYSTEM` or in included files, so the
/// tracker queries the server after every reload (CFG-278).
@PostgresActor
final class PendingRestartTracker {
    private static let loadTimeQuery = PreparedStatement("patroni_reload", "SELECT pg_catalog.pg_conf_load_time()")

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let changes: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let log: Logger

    private(set) var pending = PendingRestart()
    /// The value of `pg_conf_load_time()` on the status connection when the pending restarts were last refreshed.
    private var statusConnectionConfLoadTime: WallTime?
    /// The value of `pg_conf_load_time()` on the maintenance connection when the pending restarts were last refreshed.
    /// It is tracked separately, because a reload can reach this connection slightly later than the status connection.
    private var maintenanceConnectionConfLoadTime: String?
    private var isCheckingExternalReload = false

    init(_ base: BaseComponents) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        changes = base.cycleTrigger
        time = base.time
        log = base.log
    }

    /// Sets the expected changes before a start or a reload. The next query of the server replaces them.
    func replace(with pending: PendingRestart) { self.pending = pending }

    /// Queries in the background which parameter changes are pending a restart. The query waits one second, so that
    /// PostgreSQL has time to process the reload that the agent has just requested.
    func refreshAfterReload() {
        Task {
            await time.sleep(until: time.now + .seconds(1))
            // If this query fails, the next observation repeats it.
            (statusConnectionConfLoadTime, maintenanceConnectionConfLoadTime) = (nil, nil)
            await refresh(loadTime: nil)
        }
    }

    /// Queries which parameter changes are pending a restart, if `loadTime` from the status query shows that PostgreSQL
    /// has started or has reloaded its configuration. The query runs in the background, because the maintenance
    /// connection might be busy.
    func refreshIfReloaded(at loadTime: WallTime?) {
        if loadTime == statusConnectionConfLoadTime || isCheckingExternalReload || writer.isBootstrapping { return }
        isCheckingExternalReload = true
        Task {
            await refresh(loadTime: loadTime)
            isCheckingExternalReload = false
        }
    }

    /// The result depends only on the server, its files and the settings. It is discarded if one of them has changed meanwhile.
    private func refresh(loadTime: WallTime?) async {
        let (revision, deadline) = (writer.revision, time.now + .seconds(10))
        guard let postmaster = tracker.runningPostmaster, let server = try? await instance.server() else { return }
        do throws(SQLError) {
            let connection = try await connections.maintenanceConnection(by: deadline)
            let sessionLoadTime = try await connection.query(Self.loadTimeQuery, by: deadline).first?[0]
            guard sessionLoadTime != maintenanceConnectionConfLoadTime else { return }
            let unwritten = try await unwrittenChanges(of: server, connection, by: deadline)
            let nextStart = OfflineSettingsReader(
                files: server.files, binaries: instance.binaries,
                commandLineOptions: ServerParameters.commandLineOptions(writer.desiredParameters(server)))
            let written = try await RunningSettings.pendingRestart(nextStart, connection, by: deadline)
            guard revision == writer.revision, tracker.postmaster?.pid == postmaster.pid else { return }
            if loadTime != nil {
                (statusConnectionConfLoadTime, maintenanceConnectionConfLoadTime) = (loadTime, sessionLoadTime)
            }
            let found = PendingRestart(unwritten.changes.merging(written.changes) { $1 })
            guard found != pending else { return }
            let names = found.changes.keys.sorted().joined(separator: ", ")
            log.info("\(names.isEmpty ? "no parameters are pending restart" : "parameters pending restart: \(names)")")
            pending = found
            changes.yield()
        } catch { log.debug("could not query PostgreSQL for parameters pending restart: \(error)") }
    }

    /// Returns the changes that PostgreSQL cannot report, because its files do not contain the desired values. For
    /// example, a replica's limits are raised to those of the primary, and `ALTER SYSTEM` can hide a command-line option.
    private func unwrittenChanges(
        of server: LocalServer, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> PendingRestart {
        let (desired, written) = (writer.desiredParameters(server), writer.writtenParameters)
        let unwritten = desired.filter {
            desired[$0] != written[$0] || ServerParameters.commandLineParameterNames.contains($0)
        }
        guard !unwritten.isEmpty else { return PendingRestart() }
        let running = try await RunningSettings.read(
            ParameterDifference.namesToQuery(desired: unwritten, previous: [:]), connection, by: deadline)
        return ParameterDifference(desired: unwritten, previous: [:], running: running).pendingRestart
    }
}
