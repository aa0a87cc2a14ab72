// Sends requests to the API server. It selects a responsive server, authenticates, and retries transient failures until
// the deadline.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A request to the API.
struct KubernetesRequest: Sendable {
    var method = HTTPRequest.Method.get
    var path: String
    var query = KubernetesQuery()
    var body: JSONObject?
    /// The error statuses that the caller handles. They are returned as responses, and all others are thrown.
    var errorStatusesHandledByCaller: Set<KubernetesErrorStatus> = []
    /// Whether status 403 is retried until the deadline, because the permission might be restored (DCS-164).
    var retriesIfForbidden = false
}

actor KubernetesGateway: DCSGateway {
    static let name = "kubernetes"
    /// Divides the timeout so that a single API server gets two attempts, and each of several API servers gets one
    /// attempt. The values are the same as in Patroni (DCS-173).
    static let attemptsPerServerByServerCount = [2, 1]
    var lastResponseTime = Duration.zero
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    let connectionSettings: KubernetesConnectionSettings
    let serverSelectionSeed: Int
    private let retriableStatuses: Set<Int>
    /// How long a token is cached. Service account tokens are rotated while the pod runs.
    private static let tokenCacheDuration: Duration = .seconds(60)

    private(set) var servers: KubernetesServers
    private var transports: [KubernetesServer: HTTPTransport] = [:]
    /// The time of the last response from each server.
    private var lastResponseTimes: [KubernetesServer: Moment] = [:]
    private var token: (text: String, readAt: Moment)?
    private var isRefreshingServerList = false
    private var isClosed = false

    init(
        connectionSettings: KubernetesConnectionSettings, bypasses: Bool, retriableStatuses: Set<Int>,
        serverSelectionSeed: Int,
        time: any TimeSource,
        logger: Logger
    ) throws(DCSError) {
        self.connectionSettings = connectionSettings
        self.retriableStatuses = retriableStatuses
        self.serverSelectionSeed = serverSelectionSeed
        self.time = time
        self.logger = logger
        servers = KubernetesServers(serviceAddress: connectionSettings.server, bypasses: bypasses)
        // Report an invalid certificate file at startup instead of on the first request.
        do throws(HTTPFailure) {
            transports[connectionSettings.server] = try Self.transport(
                connectionSettings, connectionSettings.server, time)
        } catch {
            throw DCSError(.denied, "kubernetes: \(error)")
        }
    }

    /// Closes the connections in the background, because closing takes five seconds for each unresponsive server.
    func close() {
        isClosed = true
        for server in transports.keys { dropConnections(to: server) }
    }

    // MARK: Requests

    func call(_ call: KubernetesRequest, by deadline: Moment) async throws(DCSError) -> RetriedResponse<
        KubernetesResponse
    > {
        var mayRenewToken = true
        return try await withRetries(by: deadline) { server, end throws(RequestFailure) in
            if isClosed { throw .permanentlyRejected(DCSError(.unreachable, "kubernetes: the DCS client is closed")) }
            let response = try await sendOnce(call, at: server, by: end)
            if response.isSuccess || response.errorStatus.map(call.errorStatusesHandledByCaller.contains) == true {
                return response
            }
            guard response.errorStatus == .unauthorized, mayRenewToken else {
                throw .permanentlyRejected(response.failure)
            }
            (token, mayRenewToken) = (nil, false)
            throw .notApplied(response.failure)
        }
    }

    /// Returns the API servers to try, in order. If no server responded in the previous round, the server list is
    /// refreshed first.
    func serversToTry(isRetry: Bool, by deadline: Moment) async -> [KubernetesServer] {
        if isRetry { await refreshServers(ifOlderThan: .zero, by: deadline) }
        return servers.serversInRetryOrder
    }

    func handleAllServersFailed() { servers.scheduleRefresh() }

    /// Opens a streaming response from the current server.
    func openStream(_ call: KubernetesRequest, headBy deadline: Moment) async throws(DCSError) -> HTTPStream {
        let server = servers.current
        do throws(HTTPFailure) {
            let stream = try await transport(server).stream(request(call, at: server), headBy: deadline)
            if stream.status == KubernetesErrorStatus.unauthorized.rawValue { token = nil }
            return stream
        } catch {
            throw DCSError(.unreachable, "kubernetes \(server.displayAddress): \(error)")
        }
    }

    // MARK: Single attempts

    private func sendOnce(
        _ call: KubernetesRequest, at server: KubernetesServer, by deadline: Moment
    ) async throws(RequestFailure) -> KubernetesResponse {
        let began = time.now
        var used: HTTPTransport?
        let response: HTTPClientResponse
        do throws(HTTPFailure) {
            let open = try transport(server)
            used = open
            response = try await open.send(request(call, at: server), by: deadline)
        } catch {
            // After a failed request, drop all connections to this API server, because they might hang too. There are
            // two exceptions, so that one slow response does not cancel all other requests: the server has responded to
            // another request in the meantime, or the connections were opened after this request started.
            let isAlive = lastResponseTimes[server].map { $0 > began } ?? false
            if !isAlive, let used, transports[server] === used { dropConnections(to: server) }
            // Treat only a name mismatch or a failed verification as a certificate problem. A TLS handshake can also
            // fail because the server is shutting down.
            if case .tlsFailed(let reason) = error, server != servers.serviceAddress,
                reason.contains(CertificateNames.mismatchErrorCode) || reason.contains("CERTIFICATE_VERIFY_FAILED")
            {
                handleCertificateMismatch(reason)
            }
            throw RequestFailure("kubernetes \(server.displayAddress):", error)
        }
        lastResponseTimes[server] = time.now
        return try KubernetesResponse(
            response, from: server,
            retriable: call.retriesIfForbidden ? retriableStatuses.union([403]) : retriableStatuses)
    }

    private func request(_ call: KubernetesRequest, at server: KubernetesServer) -> HTTPRequest {
        var request = HTTPRequest(
            call.method, server.url + call.path + call.query.text, headers: [("User-Agent", DCSFactory.userAgent)],
            body: call.body.map { Array($0.text().utf8) })
        if call.body != nil {
            let type = call.method == .patch ? "application/strategic-merge-patch+json" : "application/json"
            request.headers.append(("Content-Type", type))
        }
        switch connectionSettings.credentials {
        case .none: break
        case .token(let text): request.headers.append(("Authorization", "Bearer \(text)"))
        case .password(let name, let password): request.addBasicAuthentication(username: name, password: password)
        case .tokenFile(let path):
            if let text = freshToken(path) { request.headers.append(("Authorization", "Bearer \(text)")) }
        }
        return request
    }

    /// Returns the service account token. If the cached token is too old, the token file is read again (it is small and
    /// on an in-memory file system). If the file is unreadable, the cached token is returned.
    private func freshToken(_ path: FilePath) -> String? {
        if let token, time.now - token.readAt < Self.tokenCacheDuration { return token.text }
        do throws(FileError) {
            let text = String(try FileReading.text(path).filter { !$0.isWhitespace })
            if !text.isEmpty { token = (text, time.now) }
        } catch {
            logger.error("could not reread the service account token: \(error)")
        }
        return token?.text
    }

    private static func transport(
        _ access: KubernetesConnectionSettings, _ server: KubernetesServer, _ time: any TimeSource
    ) throws(HTTPFailure) -> HTTPTransport {
        guard let address = server.addressOverride else { return try HTTPTransport(tls: access.tls, time: time) }
        let host = server.url.dropFirst(server.url.firstRange(of: "://")?.upperBound.utf16Offset(in: server.url) ?? 0)
        let name = Endpoint.splitHostAndPort(String(host), defaultPort: 443)?.host ?? String(host)
        // With `bypass_api_service`, also accept a certificate issued for the IP address, because Kubernetes publishes
        // that address for the API server. With `tls-server-name`, the certificate must match that name.
        return try HTTPTransport(
            tls: access.tls, addressOverrides: [name: address], acceptsAddressCertificates: server != access.server,
            time: time
        )
    }

    private func transport(_ server: KubernetesServer) throws(HTTPFailure) -> HTTPTransport {
        if let open = transports[server] { return open }
        let made = try Self.transport(connectionSettings, server, time)
        transports[server] = made
        return made
    }

    private func dropConnections(to server: KubernetesServer) {
        guard let transport = transports.removeValue(forKey: server) else { return }
        Task { await transport.shutdown() }
    }

    // MARK: Switching servers

    /// Suspends `bypass_api_service`. The API servers' certificates do not include the Service name, so the servers can
    /// be reached only through the Service.
    private func handleCertificateMismatch(_ reason: String) {
        guard servers.suspendBypass(at: time.now) else { return }
        logger.warning(
            """
            disabling "bypass_api_service": the API server certificates are not valid for the name of the "kubernetes" \
            Service: \(reason)
            """
        )
    }

    func makePreferredServer(_ server: KubernetesServer) {
        guard server != servers.current, servers.serversInRetryOrder.contains(server) else { return }
        let last = servers.current
        servers.prefer(server)
        logger.info("now using the Kubernetes API server at \(server.displayAddress)")
        // Closing the connections to the previous server makes the watches reconnect to the new server.
        dropConnections(to: last)
    }

    /// Refreshes the server list if it is older than `age` (DCS-170).
    func refreshServers(ifOlderThan: Duration, by deadline: Moment) async {
        guard !isRefreshingServerList, !isClosed, servers.isRefreshDue(at: time.now, after: ifOlderThan) else { return }
        isRefreshingServerList = true
        defer { isRefreshingServerList = false }
        for server in servers.serversInRetryOrder {
            guard time.now < deadline else { return }
            if await fetchServerList(from: server, by: min(deadline, time.now + .seconds(2))) { return }
        }
    }

    /// Fetches the server list from `server`. Returns false if another server has to be tried.
    private func fetchServerList(from server: KubernetesServer, by deadline: Moment) async -> Bool {
        func listing(_ source: KubernetesResource) -> KubernetesRequest {
            KubernetesRequest(path: source.path("default", "kubernetes"))
        }
        do throws(RequestFailure) {
            var response = try await sendOnce(listing(servers.resourceListingAPIServers), at: server, by: deadline)
            if servers.resourceListingAPIServers == .endpointslices,
                [.notFound, .forbidden].contains(response.errorStatus)
            {
                // Older servers have no EndpointSlices, and older Roles grant access only to Endpoints.
                response = try await sendOnce(listing(.endpoints), at: server, by: deadline)
                if response.isSuccess { servers.fallBackToEndpoints() }
            }
            if response.isSuccess {
                updateServers(KubernetesServers.addresses(in: response.json))
                return true
            }
            if response.errorStatus == .unauthorized { token = nil }
            guard [.notFound, .forbidden].contains(response.errorStatus) else { return false }
            if servers.suspendBypass(at: time.now) {
                logger.warning(
                    """
                    suspending "bypass_api_service" for \(KubernetesServers.denialRetryInterval.wholeSeconds / 60) \
                    minutes: the request for the addresses of Service "default/kubernetes" was refused
                    """)
            }
            return true
        } catch {
            logger.debug("could not read the addresses of the Kubernetes API servers: \(error.failure)")
            return false
        }
    }

    private func updateServers(_ addresses: [KubernetesServers.Address]) {
        let before = servers.current
        servers.update(
            addresses, certificateName: connectionSettings.expectedCertificateName, startingAt: serverSelectionSeed,
            at: time.now)
        if servers.current == before { return }
        logger.info("now using the Kubernetes API server at \(servers.current.displayAddress)")
        dropConnections(to: before)
    }
}
