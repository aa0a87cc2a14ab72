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
    /// The number of times that the agent has reloaded PostgreSQL. The result of a query for pending restarts is
    /// discarded if this number changed while the query ran.
    private var reloadCount = 0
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

    /// Replaces the set of parameter changes that are pending a restart. Called after a server start or a comparison
    /// with the running server.
    func replace(with pending: PendingRestart) { self.pending = pending }

    /// Queries in the background which parameter changes are pending a restart. The query waits one second, so that
    /// PostgreSQL has time to process the reload that the agent has just requested.
    func refreshAfterReload(_ server: LocalServer, _ postmaster: Postmaster) {
        reloadCount += 1
        let count = reloadCount
        Task {
            await time.sleep(until: time.now + .seconds(1))
            let deadline = time.now + .seconds(10)
            let values = OfflineSettingsReader(files: server.files, binaries: instance.binaries)
            do throws(SQLError) {
                let found = try await RunningSettings.pendingRestart(
                    values, try await connections.maintenanceConnection(by: deadline), by: deadline)
                guard isQueryResultStillValid(reloadCount: count, postmaster), found != pending else { return }
                let others = found.changes.keys.filter { pending[$0] == nil }.sorted()
                if !others.isEmpty {
                    log.info(
                        """
                        pending restart for parameters that were changed outside the agent: \
                        \(others.joined(separator: ", "))
                        """
                    )
                }
                pending = found
                changes.yield()
            } catch { log.warning("could not query PostgreSQL for parameters pending restart: \(error)") }
        }
    }

    /// Queries which parameter changes are pending a restart, if `loadTime` from the status query shows that PostgreSQL
    /// has reloaded its configuration. The query runs in the background, because the maintenance connection might be
    /// busy.
    func refreshIfReloaded(at loadTime: WallTime?) {
        if loadTime == statusConnectionConfLoadTime || isCheckingExternalReload || writer.isBootstrapping { return }
        guard let postmaster = tracker.runningPostmaster else { return }
        isCheckingExternalReload = true
        Task {
            await checkExternalReload(at: loadTime, postmaster, by: time.now + .seconds(10))
            isCheckingExternalReload = false
        }
    }

    private func checkExternalReload(at loadTime: WallTime?, _ postmaster: Postmaster, by deadline: Moment) async {
        let count = reloadCount
        do throws(SQLError) {
            let connection = try await connections.maintenanceConnection(by: deadline)
            let sessionLoadTime = try await connection.query(Self.loadTimeQuery, by: deadline).first?[0]
            guard sessionLoadTime != maintenanceConnectionConfLoadTime, let server = try? await instance.server() else {
                return
            }
            var found = try await RunningSettings.pendingRestart(
                OfflineSettingsReader(files: server.files, binaries: instance.binaries), connection, by: deadline)
            guard isQueryResultStillValid(reloadCount: count, postmaster) else { return }
            (statusConnectionConfLoadTime, maintenanceConnectionConfLoadTime) = (loadTime, sessionLoadTime)
            // Keep the pending changes of parameters that the agent raised above their configured values. PostgreSQL
            // cannot report these changes, because the configuration files contain the raised values.
            let desired = writer.desiredParameters(server)
            for (name, change) in pending.changes
            where found[name] == nil && writer.writtenParameters[name] != desired[name] {
                found[name] = change
            }
            guard found != pending else { return }
            let names = found.changes.keys.sorted().joined(separator: ", ")
            log.info("\(names.isEmpty ? "no parameters are pending restart" : "parameters pending restart: \(names)")")
            pending = found
            changes.yield()
        } catch { log.debug("could not determine whether PostgreSQL has reloaded its configuration: \(error)") }
    }

    /// Returns false if the agent has reloaded or restarted the server since a query began.
    private func isQueryResultStillValid(reloadCount count: Int, _ postmaster: Postmaster) -> Bool {
        count == reloadCount && tracker.postmaster?.pid == postmaster.pid
    }
}
