// The server in use, and the session that outlives every connection.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// All requests share the connection that has the session. So it is not the loop that chooses the server, but ``open(by:)``,
/// by `position`.
actor ZooKeeperGateway: StoreGateway {
    static let name = "zookeeper"
    static let tries = [2]
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    private let settings: ZooKeeperSettings
    private let connector: MessageConnector
    private let exhibitor: Exhibitor?
    private var servers: [Endpoint]
    /// Chooses the server, and grows when that fails.
    private var position: Int
    private var current: Endpoint?
    private(set) var generation = 0

    private var connection: ZooKeeperConnection?
    private var session: ZooKeeperSession?
    private var ttl = StoreTimings().ttl
    /// Keys may hang on the session: it has to outlive this process, which may be restarted.
    private var isSessionKept = false
    private var isOpening = false

    init(_ settings: ZooKeeperSettings, seed: Int, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        connector = try MessageConnector(tls: settings.usesTLS ? settings.tls : nil)
        // Members begin at different servers, so that not all depend on the first.
        position = Int(seed.magnitude % 1000)
        switch settings.servers {
        case .listed(let endpoints): (servers, exhibitor) = (endpoints, nil)
        case .exhibitor(let settings): (servers, exhibitor) = ([], try Exhibitor(settings, time: time, logger: logger))
        }
    }

    // MARK: sessions

    /// Makes another session. Keys that hang on the earlier one stay until it expires.
    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant {
        try await repeating(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await takeTurn(by: end)
            defer { isOpening = false }
            if !isSessionKept { await connection?.leave(by: end) }
            (session, self.ttl, isSessionKept) = (nil, ttl, true)
            let granted = try await open(by: end).session
            return SessionGrant(id: granted.id, validity: granted.validity, revision: nil)
        }.value
    }

    /// Renews by a new connection: only then has the leading server heard of the session when we have the answer. Of other
    /// requests the connected server tells it later, or never when it has lost the others, and the leading server may end a
    /// session that we think alive.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant? {
        try await repeating(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await takeTurn(by: end)
            defer { isOpening = false }
            // Requests that still wait on the old connection would get no answer.
            let patience = time.now + (end - time.now) / 4
            while let connection, !connection.isQuiet, time.now < patience {
                await time.sleep(until: time.now + .milliseconds(1))
            }
            guard session?.id == id else { return nil }
            let granted = try await open(by: end).session
            return granted.id == id ? SessionGrant(id: id, validity: granted.validity, revision: nil) : nil
        }.value
    }

    // MARK: questions

    /// Nil: `session`, in which the requests were to be sent, has ended.
    func ask(
        _ requests: [ZooKeeperRequest], in session: String? = nil, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> Answered<[ZooKeeperAnswer]?> {
        try await repeating(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await takeTurn(by: end)
            let connection: ZooKeeperConnection
            do {
                defer { isOpening = false }
                if let known = self.connection, !known.hasEnded {
                    connection = known
                } else {
                    connection = try await open(by: end)
                }
            }
            if let session, connection.session.id != session { return nil }
            return try await connection.ask(requests, by: end)
        }
    }

    /// Opens a connection with a session of its own, on which no key hangs. `attempt` chooses the server.
    func another(attempt: Int, by deadline: Moment) async throws(StoreFailure) -> ZooKeeperConnection {
        do throws(RequestFailure) {
            let servers = try await candidates(isAgain: false, by: deadline)
            let server = servers[(position + attempt) % servers.count]
            let line = try await ZooKeeperLine.open(to: server, connector, by: deadline, time: time)
            let made = try await ZooKeeperConnection.open(line, nil, ttl: ttl, settings, by: deadline)
            if let made { return made }
            throw line.nonsense
        } catch { throw error.failure }
    }

    func close() async {
        if isSessionKept { connection?.close() } else { await connection?.leave(by: time.now + .seconds(1)) }
        connection = nil
    }

    // MARK: connections

    /// One connection is opened at a time: two would each make a session, or take it from each other.
    private func takeTurn(by deadline: Moment) async throws(RequestFailure) {
        while isOpening {
            guard time.now < deadline else {
                throw .notDone(StoreFailure(.unreachable, "zookeeper: no connection in time"))
            }
            await time.sleep(until: time.now + .milliseconds(2))
        }
        isOpening = true
    }

    /// Continues the session; when it has ended, makes another.
    private func open(by deadline: Moment) async throws(RequestFailure) -> ZooKeeperConnection {
        // A server that broke the connection is tried last.
        if connection?.hasEnded == true { position += 1 }
        connection?.close()
        connection = nil
        let server = servers[position % servers.count]
        do throws(RequestFailure) {
            var found = try await connect(server, session, by: deadline)
            if found == nil {
                (session, isSessionKept) = (nil, false)
                found = try await connect(server, nil, by: deadline)
            }
            guard let found else {
                throw .notDone(StoreFailure(.unavailable, "zookeeper \(server): it makes no session"))
            }
            if server != current { (current, generation) = (server, generation + 1) }
            (connection, session) = (found, found.session)
            return found
        } catch {
            position += 1
            throw error
        }
    }

    private func connect(
        _ server: Endpoint, _ session: ZooKeeperSession?, by deadline: Moment
    ) async throws(RequestFailure) -> ZooKeeperConnection? {
        let line = try await ZooKeeperLine.open(to: server, connector, by: deadline, time: time)
        return try await ZooKeeperConnection.open(line, session, ttl: ttl, settings, by: deadline)
    }

    // The outcome of a request does not change the order of the ZooKeeper servers.
    func prefer(_ server: Endpoint) {}
    func doubtServers() {}

    /// The servers as Exhibitor names them now, or as they are configured.
    func candidates(isAgain: Bool, by deadline: Moment) async throws(RequestFailure) -> [Endpoint] {
        if let exhibitor, let found = await exhibitor.servers(by: deadline), found != servers {
            logger.info("exhibitor: ZooKeeper's servers are \(found.map(\.description).joined(separator: ", "))")
            servers = found
            if let current, !found.contains(current) { connection?.close() }
        }
        guard servers.isEmpty else { return servers }
        throw .notDone(
            StoreFailure(.unreachable, "exhibitor: no host says where ZooKeeper's servers are: check exhibitor.hosts"))
    }
}
