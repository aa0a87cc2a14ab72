// Calls to the API server: finds one that answers, logs in, and repeats what may be repeated until the deadline.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A request to the API.
struct KubernetesCall: Sendable {
    var method = HTTPRequest.Method.get
    var path: String
    var query = KubernetesQuery()
    var body: JSONObject?
    /// The refusals that the caller understands: they are answers. Every other one is a failure.
    var expected: Set<KubernetesRefusal> = []
    /// The right may come back: a refusal is repeated while there is time (DCS-164).
    var retriesRefusals = false
}

actor KubernetesGateway: StoreGateway {
    static let name = "kubernetes"
    /// As Patroni divides its time (DCS-173).
    static let tries = [2, 1]
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    let access: KubernetesAccess
    let seed: Int
    private let retriable: Set<Int>
    /// Tokens of pods are replaced while they run.
    private static let tokenLifetime: Duration = .seconds(60)

    private(set) var servers: KubernetesServers
    private var transports: [KubernetesServer: HTTPTransport] = [:]
    /// When each server last answered anything.
    private var answeredAt: [KubernetesServer: Moment] = [:]
    private var token: (text: String, readAt: Moment)?
    private var isRefreshing = false
    private var isClosed = false

    init(
        access: KubernetesAccess, bypasses: Bool, retriable: Set<Int>, seed: Int, time: any TimeSource, logger: Logger
    ) throws(StoreFailure) {
        self.access = access
        self.retriable = retriable
        self.seed = seed
        self.time = time
        self.logger = logger
        servers = KubernetesServers(service: access.server, bypasses: bypasses)
        // A bad certificate file is reported at the start, not at the first call.
        do throws(HTTPFailure) { transports[access.server] = try Self.transport(access, access.server, time) } catch {
            throw StoreFailure(.denied, "kubernetes: \(error)")
        }
    }

    /// Connections are closed in the background: a server that doesn't answer the closing takes five seconds each.
    func close() {
        isClosed = true
        for server in transports.keys { dropConnections(to: server) }
    }

    // MARK: calls

    func call(_ call: KubernetesCall, by deadline: Moment) async throws(StoreFailure) -> Answered<KubernetesAnswer> {
        var mayRenewToken = true
        return try await repeating(by: deadline) { server, end throws(RequestFailure) in
            if isClosed { throw .refused(StoreFailure(.unreachable, "kubernetes: the store is closed")) }
            let answer = try await attempt(call, at: server, by: end)
            if answer.isDone || answer.refusal.map(call.expected.contains) == true { return answer }
            guard answer.refusal == .unauthorized, mayRenewToken else { throw .refused(answer.failure) }
            (token, mayRenewToken) = (nil, false)
            throw .notDone(answer.failure)
        }
    }

    /// Where no server has answered, their list is read again before the next round.
    func candidates(isAgain: Bool, by deadline: Moment) async -> [KubernetesServer] {
        if isAgain { await refreshServers(age: .zero, by: deadline) }
        return servers.inOrder
    }

    func doubtServers() { servers.doubt() }

    /// Opens a streaming answer at the current server.
    func open(_ call: KubernetesCall, headBy deadline: Moment) async throws(StoreFailure) -> HTTPStream {
        let server = servers.current
        do throws(HTTPFailure) {
            let stream = try await transport(server).stream(request(call, at: server), headBy: deadline)
            if stream.status == KubernetesRefusal.unauthorized.rawValue { token = nil }
            return stream
        } catch {
            throw StoreFailure(.unreachable, "kubernetes \(server.shown): \(error)")
        }
    }

    // MARK: one attempt

    private func attempt(
        _ call: KubernetesCall, at server: KubernetesServer, by deadline: Moment
    ) async throws(RequestFailure) -> KubernetesAnswer {
        let began = time.now
        var used: HTTPTransport?
        let answer: HTTPAnswer
        do throws(HTTPFailure) {
            let open = try transport(server)
            used = open
            answer = try await open.send(request(call, at: server), by: deadline)
        } catch {
            // Other connections to this server may hang as well, so they are dropped. But not when it has answered another
            // call meanwhile, and not connections opened since: one slow answer must not cancel all the others.
            let isAlive = answeredAt[server].map { $0 > began } ?? false
            if !isAlive, let used, transports[server] === used { dropConnections(to: server) }
            // Only these errors are about the certificate: a handshake may also fail because the server is dying.
            if case .tls(let reason) = error, server != servers.service,
                reason.contains(CertificateNames.mismatch) || reason.contains("CERTIFICATE_VERIFY_FAILED")
            {
                noteWrongCertificate(reason)
            }
            throw RequestFailure("kubernetes \(server.shown):", error)
        }
        answeredAt[server] = time.now
        return try KubernetesAnswer(
            answer, from: server, retriable: call.retriesRefusals ? retriable.union([403]) : retriable)
    }

    private func request(_ call: KubernetesCall, at server: KubernetesServer) -> HTTPRequest {
        var request = HTTPRequest(
            call.method, server.url + call.path + call.query.text, headers: [("User-Agent", StoreFactory.userAgent)],
            body: call.body.map { Array($0.text().utf8) })
        if call.body != nil {
            let type = call.method == .patch ? "application/strategic-merge-patch+json" : "application/json"
            request.headers.append(("Content-Type", type))
        }
        switch access.login {
        case .none: break
        case .token(let text): request.headers.append(("Authorization", "Bearer \(text)"))
        case .password(let name, let password): request.authorize(username: name, password: password)
        case .tokenFile(let path):
            if let text = freshToken(path) { request.headers.append(("Authorization", "Bearer \(text)")) }
        }
        return request
    }

    /// Reads the token's file, which is small and in memory; an unreadable one leaves the last token in force.
    private func freshToken(_ path: FilePath) -> String? {
        if let token, time.now - token.readAt < Self.tokenLifetime { return token.text }
        do throws(FileError) {
            let text = String(try FileReading.text(path).filter { !$0.isWhitespace })
            if !text.isEmpty { token = (text, time.now) }
        } catch {
            logger.error("Failed to refresh service account token: \(error)")
        }
        return token?.text
    }

    private static func transport(
        _ access: KubernetesAccess, _ server: KubernetesServer, _ time: any TimeSource
    ) throws(HTTPFailure) -> HTTPTransport {
        guard let address = server.address else { return try HTTPTransport(tls: access.tls, time: time) }
        let host = server.url.dropFirst(server.url.firstRange(of: "://")?.upperBound.utf16Offset(in: server.url) ?? 0)
        let name = Endpoint.split(String(host), defaultPort: 443)?.host ?? String(host)
        // With `bypass_api_service`, the address is the API server's published identity. With `tls-server-name` it is not.
        return try HTTPTransport(
            tls: access.tls, addresses: [name: address], acceptsAddressCertificates: server != access.server, time: time
        )
    }

    private func transport(_ server: KubernetesServer) throws(HTTPFailure) -> HTTPTransport {
        if let open = transports[server] { return open }
        let made = try Self.transport(access, server, time)
        transports[server] = made
        return made
    }

    private func dropConnections(to server: KubernetesServer) {
        guard let transport = transports.removeValue(forKey: server) else { return }
        Task { await transport.shutdown() }
    }

    // MARK: moving

    /// The servers' own certificates don't name the Service, so they can only be reached through it.
    private func noteWrongCertificate(_ reason: String) {
        guard servers.noteRefusal(at: time.now) else { return }
        logger.warning(
            "The API servers behind the Service have no certificate for it, disabling 'bypass_api_service': \(reason)")
    }

    func prefer(_ server: KubernetesServer) {
        guard server != servers.current, servers.inOrder.contains(server) else { return }
        let last = servers.current
        servers.pin(server)
        logger.info("Selected new K8s API server endpoint \(server.shown)")
        // The streams move to the new server, too.
        dropConnections(to: last)
    }

    /// Updates the list of servers when the last answer is older than `age` (DCS-170).
    func refreshServers(age: Duration, by deadline: Moment) async {
        guard !isRefreshing, !isClosed, servers.isDue(at: time.now, after: age) else { return }
        isRefreshing = true
        defer { isRefreshing = false }
        for server in servers.inOrder {
            guard time.now < deadline else { return }
            if await look(at: server, by: min(deadline, time.now + .seconds(2))) { return }
        }
    }

    /// False when this server gave no list.
    private func look(at server: KubernetesServer, by deadline: Moment) async -> Bool {
        func listing(_ source: KubernetesResource) -> KubernetesCall {
            KubernetesCall(path: source.path("default", "kubernetes"))
        }
        do throws(RequestFailure) {
            var answer = try await attempt(listing(servers.source), at: server, by: deadline)
            if servers.source == .endpointslices, [.absent, .forbidden].contains(answer.refusal) {
                // Older servers have no slices, older roles name only the endpoints.
                answer = try await attempt(listing(.endpoints), at: server, by: deadline)
                if answer.isDone { servers.fallBack() }
            }
            if answer.isDone {
                learn(KubernetesServers.addresses(in: answer.json))
                return true
            }
            if answer.refusal == .unauthorized { token = nil }
            guard [.absent, .forbidden].contains(answer.refusal) else { return false }
            if servers.noteRefusal(at: time.now) {
                logger.warning(
                    """
                    Kubernetes RBAC doesn't allow GET access to the 'kubernetes' endpoint in the 'default' namespace. \
                    Disabling 'bypass_api_service' for \(KubernetesServers.refusalLasts.wholeSeconds / 60) minutes.
                    """)
            }
            return true
        } catch {
            logger.debug("Failed to get \"kubernetes\" endpoint: \(error.failure)")
            return false
        }
    }

    private func learn(_ addresses: [KubernetesServers.Address]) {
        let before = servers.current
        servers.learn(addresses, certificateName: access.certificateName, startingAt: seed, at: time.now)
        if servers.current == before { return }
        logger.info("Selected new K8s API server endpoint \(servers.current.shown)")
        dropConnections(to: before)
    }
}
