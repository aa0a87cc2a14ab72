// The agent's connections to the local PostgreSQL server.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Owns the agent's persistent connections to the local server, and the address to which they connect. The
/// connections are separate, so that slow work on one cannot delay the others.
@PostgresActor
package final class ServerConnections {
    private let instance: LocalInstance
    private let time: any TimeSource

    /// The connection for the status queries of the HA loop.
    let statusInspector: ServerInspector
    /// The connection for the REST API.
    let restAPIInspector: ServerInspector
    /// The connection for the diagnostic checks. It is opened only when something reads their results.
    let diagnosticsInspector: ServerInspector
    /// The connection for statements that can take longer than a status query.
    private var cachedMaintenanceConnection: SQLConnection?
    private let maintenanceLogin: BackgroundLogin
    /// The address on which the running server listens, or nil if that is the configured one. They differ after a change of the
    /// settings (CFG-283), and during a ``BackupReplay``.
    private(set) var runningAddress: ListenSettings?

    init(instance: LocalInstance, time: any TimeSource) {
        self.instance = instance
        self.time = time
        statusInspector = ServerInspector(instance.settings, .heartbeat, time: time)
        restAPIInspector = ServerInspector(instance.settings, .restAPI, time: time)
        diagnosticsInspector = ServerInspector(instance.settings, .restAPI, time: time)
        maintenanceLogin = BackgroundLogin(time: time)
    }

    /// The current settings, with the address at which the running server actually listens.
    package var settings: PostgresSettings {
        var settings = instance.settings
        if let runningAddress { settings.listenSettings = runningAddress }
        return settings
    }

    /// The parameters for a superuser connection without a statement timeout.
    package var maintenanceConnectionString: ConnectionString {
        settings.localConnection(.patroni, statementTimeout: false)
    }

    /// Applies the current settings to future connections. If `runningAddress` is nil, they use the configured address.
    func reconfigure(runningAddress: ListenSettings?) async {
        self.runningAddress = runningAddress
        await statusInspector.update(settings)
        await restAPIInspector.update(settings)
        await diagnosticsInspector.update(settings)
    }

    /// Closes all persistent connections. Each one reopens when it is next used.
    func closeAll() async {
        await statusInspector.close()
        await restAPIInspector.close()
        await diagnosticsInspector.close()
        // The close runs in the background, because the connection might be blocked on an unresponsive server.
        if let cachedMaintenanceConnection { Task { await cachedMaintenanceConnection.close() } }
        cachedMaintenanceConnection = nil
        await maintenanceLogin.cancel()
    }

    /// Returns the maintenance connection, and opens it first if necessary.
    func maintenanceConnection(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        if let cachedMaintenanceConnection, await cachedMaintenanceConnection.isOpen {
            return cachedMaintenanceConnection
        }
        let opened = try await maintenanceLogin.connect(maintenanceConnectionString, by: deadline)
        cachedMaintenanceConnection = opened
        return opened
    }

    /// Runs `body` on the maintenance connection. If that connection has been closed, `body` runs again on a new one,
    /// so `body` must be idempotent. Not checking the connection beforehand saves a thread switch in every HA cycle.
    func withMaintenanceConnection<Value>(
        by deadline: Moment, _ body: (SQLConnection) async throws(SQLError) -> Value
    ) async throws(SQLError) -> Value {
        if let cachedMaintenanceConnection {
            do throws(SQLError) { return try await body(cachedMaintenanceConnection) } catch {
                if error != .alreadyClosed { throw error }
            }
        }
        return try await body(maintenanceConnection(by: deadline))
    }

    /// Opens a new superuser connection without a statement timeout, to `database` or else to the configured database.
    func openSuperuserConnection(database: String? = nil, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        var parameters = maintenanceConnectionString
        if let database { parameters["dbname"] = database }
        return try await SQLConnection.open(parameters, by: deadline, time: time)
    }

    func openCitusConnection(to database: String, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        try await SQLConnection.open(settings.citusConnection(to: database), by: deadline, time: time)
    }

    /// Returns `wal_segment_size` in bytes, or nil if the query fails.
    func walSegmentSize(by deadline: Moment) async -> UInt64? {
        let sql = "SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"
        guard let row = try? await maintenanceConnection(by: deadline).query(sql, by: deadline).first else {
            return nil
        }
        return row[0].flatMap { UInt64($0) }.flatMap { $0 > 0 ? $0 : nil }
    }
}
