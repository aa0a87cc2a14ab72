// Manages the current ZooKeeper server and the session, which outlives individual connections.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The ZooKeeper client. All requests share one connection, which holds the session. Unlike in other DCS types, the
/// retry loop does not choose the server: ``connectWithSession(by:)`` does.
actor ZooKeeperGateway: DCSGateway {
    static let name = "zookeeper"
    static let attemptsPerServerByServerCount = [2]
    var lastResponseTime = Duration.zero
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    private let settings: ZooKeeperSettings
    private let connector: MessageConnector
    private let exhibitor: Exhibitor?
    private var servers: [Endpoint]
    /// The index of the ZooKeeper server to connect to, modulo the number of servers. It is incremented when that
    /// server fails.
    private var serverIndex: Int
    private var currentServer: Endpoint?
    private(set) var serverSwitchCount = 0

    private var connection: ZooKeeperConnection?
    private var session: ZooKeeperSession?
    private var ttl = DCSTimings().ttl
    /// Whether the session must stay open when the agent exits. True if keys might be attached to the session, so that
    /// those keys survive an agent restart.
    private var mustKeepSessionOnExit = false
    private var isConnectionLockHeld = false

    init(_ settings: ZooKeeperSettings, seed: Int, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        connector = try MessageConnector(tls: settings.usesTLS ? settings.tls : nil)
        // Members start with different servers, so that they do not all depend on the first one.
        serverIndex = Int(seed.magnitude % 1000)
        switch settings.servers {
        case .listed(let endpoints): (servers, exhibitor) = (endpoints, nil)
        case .exhibitor(let settings): (servers, exhibitor) = ([], try Exhibitor(settings, time: time, logger: logger))
        }
    }

    // MARK: Sessions

    /// Creates a new session. Keys attached to the previous one remain until it expires.
    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        try await withRetries(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await acquireConnectionLock(by: end)
            defer { isConnectionLockHeld = false }
            if !mustKeepSessionOnExit { await connection?.closeSession(by: end) }
            (session, self.ttl, mustKeepSessionOnExit) = (nil, ttl, true)
            let granted = try await connectWithSession(by: end).session
            return SessionGrant(id: granted.id, validity: granted.grantedTTL, revision: nil)
        }.value
    }

    /// Renews the session by reconnecting. Only a successful connection request proves that the leader of the ZooKeeper
    /// ensemble has renewed the session. Other requests reach that leader late, or never if the connected server is
    /// isolated. The session could then expire while this client still relies on it.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        try await withRetries(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await acquireConnectionLock(by: end)
            defer { isConnectionLockHeld = false }
            // Wait briefly for pending requests, because they would receive no response once the old connection is
            // closed.
            let drainDeadline = time.now + (end - time.now) / 4
            while let connection, !connection.isIdle, time.now < drainDeadline {
                await time.sleep(until: time.now + .milliseconds(1))
            }
            guard session?.id == id else { return nil }
            let granted = try await connectWithSession(by: end).session
            return granted.id == id ? SessionGrant(id: id, validity: granted.grantedTTL, revision: nil) : nil
        }.value
    }

    // MARK: Requests

    /// Sends requests on the shared connection. If `session` is given and is no longer the current session, nothing is
    /// sent and the result is nil.
    func send(
        _ requests: [ZooKeeperRequest], in session: String? = nil, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> RetriedResponse<[ZooKeeperResponse]?> {
        try await withRetries(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await acquireConnectionLock(by: end)
            let connection: ZooKeeperConnection
            do {
                defer { isConnectionLockHeld = false }
                if let known = self.connection, !known.isClosed {
                    connection = known
                } else {
                    connection = try await connectWithSession(by: end)
                }
            }
            if let session, connection.session.id != session { return nil }
            return try await connection.send(requests, by: end)
        }
    }

    /// Opens a connection with a separate session, to which no key is attached. `attempt` selects the server.
    func openSeparateConnection(attempt: Int, by deadline: Moment) async throws(DCSError) -> ZooKeeperConnection {
        do throws(RequestFailure) {
            let servers = try await serversToTry(isRetry: false, by: deadline)
            let server = servers[(serverIndex + attempt) % servers.count]
            let line = try await ZooKeeperChannel.open(to: server, connector, by: deadline, time: time)
            let made = try await ZooKeeperConnection.open(line, nil, ttl: ttl, settings, by: deadline)
            if let made { return made }
            throw line.malformedResponseError
        } catch { throw error.failure }
    }

    func close() async {
        if mustKeepSessionOnExit {
            connection?.close()
        } else {
            await connection?.closeSession(by: time.now + .seconds(1))
        }
        connection = nil
    }

    // MARK: Connections

    /// Waits until no other task is opening a connection. Two concurrent attempts would create two sessions, or would
    /// take the same session from each other.
    private func acquireConnectionLock(by deadline: Moment) async throws(RequestFailure) {
        while isConnectionLockHeld {
            guard time.now < deadline else {
                throw .notApplied(DCSError(.unreachable, "zookeeper: connection timed out"))
            }
            await time.sleep(until: time.now + .milliseconds(2))
        }
        isConnectionLockHeld = true
    }

    /// Connects and resumes the session, or creates a new one if it has expired.
    private func connectWithSession(by deadline: Moment) async throws(RequestFailure) -> ZooKeeperConnection {
        // If the previous connection was closed, continue with the next server.
        if connection?.isClosed == true { serverIndex += 1 }
        connection?.close()
        connection = nil
        let server = servers[serverIndex % servers.count]
        do throws(RequestFailure) {
            var found = try await connect(server, session, by: deadline)
            if found == nil {
                (session, mustKeepSessionOnExit) = (nil, false)
                found = try await connect(server, nil, by: deadline)
            }
            guard let found else {
                throw .notApplied(DCSError(.unavailable, "zookeeper \(server): could not create a session"))
            }
            if server != currentServer { (currentServer, serverSwitchCount) = (server, serverSwitchCount + 1) }
            (connection, session) = (found, found.session)
            return found
        } catch {
            serverIndex += 1
            throw error
        }
    }

    private func connect(
        _ server: Endpoint, _ session: ZooKeeperSession?, by deadline: Moment
    ) async throws(RequestFailure) -> ZooKeeperConnection? {
        let line = try await ZooKeeperChannel.open(to: server, connector, by: deadline, time: time)
        return try await ZooKeeperConnection.open(line, session, ttl: ttl, settings, by: deadline)
    }

    // The outcome of a request does not change the order of the ZooKeeper servers.
    func makePreferredServer(_ server: Endpoint) {}
    func handleAllServersFailed() {}

    /// Returns the servers that Exhibitor currently reports, or the configured ones.
    func serversToTry(isRetry: Bool, by deadline: Moment) async throws(RequestFailure) -> [Endpoint] {
        if let exhibitor, let found = await exhibitor.servers(by: deadline), found != servers {
            logger.info("exhibitor: discovered ZooKeeper servers \(found.map(\.description).joined(separator: ", "))")
            servers = found
            if let currentServer, !found.contains(currentServer) { connection?.close() }
        }
        guard servers.isEmpty else { return servers }
        throw .notApplied(
            DCSError(
                .unreachable,
                "exhibitor: could not get the list of ZooKeeper servers from any host (check exhibitor.hosts)"))
    }
}
