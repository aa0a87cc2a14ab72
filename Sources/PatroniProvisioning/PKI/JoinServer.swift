// The HTTPS service that sends cluster credentials to `patroni join`. It listens only while a join token is valid, and
// changes nothing in the cluster except for ending an expired operation claim.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

/// The HTTPS server that responds to `patroni join`. `GET /authority` requires the public ID of a join token. `GET
/// /invitation` and `POST /certificate` require the token's secret. Any other request gets an empty 403 response, or
/// 429 while the client's address is rate-limited.
final class JoinServer: RequestHandler {
    typealias BundleProvider = @Sendable (_ isWitness: Bool, _ client: String) async throws(NodeError) -> JoinBundle

    private let host: Host
    private let makeBundle: BundleProvider
    private let log = Logger(label: "patroni.door")
    private let limiter = Mutex(AuthRateLimiter())
    private let scratchDirectoryCounter = Atomic(0)

    init(_ host: Host, makeBundle: @escaping BundleProvider) {
        self.host = host
        self.makeBundle = makeBundle
    }

    /// Serves requests until the last token has expired. `opened` is called once the server is listening, or
    /// immediately if there is no token.
    func serve(at address: String, opened: @Sendable () -> Void) async throws(NodeError) {
        if await validTokens().isEmpty { return opened() }
        // Issue a dedicated certificate for the join service. A node certificate would not prove the service's
        // identity, because the postgres and etcd users of every node can read a node certificate and its key.
        let identity = host.layout.joinServiceRuntimeDirectory.appending("service.pem")
        try OwnedFile.createDirectory(host.layout.joinServiceRuntimeDirectory, for: .owner)
        try OwnedFile.write(
            identity,
            try await makeCertificateAuthority().makeCertificateAndKey(
                for: .joinService, expiringNoEarlierThan: nodeCertificateExpiry), for: .owner)
        let endpoint = Endpoint(host: address, port: host.layout.ports.joinService)
        var options = ServerOptions(
            listen: endpoint, tls: ServerTLSSettings(identity: TLSIdentity(certificateFile: identity)))
        (options.limits.maximumBodySize, options.limits.maximumHeadSize, options.limits.maximumConnections) = (
            2048, 2048, 64
        )
        let server = HTTPServer(handler: self, log: log, time: host.time)
        do throws(ServerFailure) { try await server.apply(options) } catch {
            throw NodeError("could not listen for join requests on \(endpoint): \(error)")
        }
        opened()
        while await !validTokens().isEmpty, !Task.isCancelled {
            await host.time.sleep(until: host.time.now + .seconds(1))
        }
        await server.stop(by: host.time.now + .seconds(5))
    }

    func immediateResponse(to request: ServerRequest) -> ServerResponse? {
        limiter.withLock { $0.allows(request.clientAddress, at: host.time.now) } ? nil : .bareStatus(429)
    }

    func respond(_ request: ServerRequest) async -> ServerResponse {
        if let status = rejectionStatus(for: request, await validTokens()) { return .bareStatus(status) }
        do throws(NodeError) {
            switch request.path {
            case "/authority": return .text(200, try OwnedFile.read(host.layout.caCertificate))
            case "/certificate": return .text(200, try await certificate(for: request))
            default: return .json(200, try await joinBundle(for: request).json)
            }
        } catch { return .text(503, "\(error)") }
    }

    private func joinBundle(for request: ServerRequest) async throws(NodeError) -> JoinBundle {
        let isWitness = request.valuelessQueryParameters.contains("witness")
        guard !isWitness || request.valuelessQueryParameters.contains("csr") else {
            throw NodeError(
                """
                "patroni join" on the witness is too old: that version requires the CA private key, which is not sent \
                to witnesses
                HINT: Upgrade the patroni-swift package on the witness.
                """)
        }
        let bundle = try await makeBundle(isWitness, request.clientAddress)
        log.info("authorized a join request from \(request.clientAddress)")
        return bundle
    }

    private func certificate(for request: ServerRequest) async throws(NodeError) -> String {
        let body = try? JSON.parse(request.body)
        let subject = try CertificateSubject(name: body?["name"]?.string ?? "", address: body?["address"]?.string ?? "")
        let certificate = try await makeCertificateAuthority().sign(
            body?["request"]?.string ?? "", for: subject, expiringNoEarlierThan: nodeCertificateExpiry)
        log.info("signed the certificate \(subject.distinguishedName) for \(request.clientAddress)")
        return certificate
    }

    /// The expiry of this node's certificate. New certificates never expire before this time, so they stay valid even
    /// if this node's clock is behind.
    private var nodeCertificateExpiry: WallTime? {
        (try? OwnedFile.read(host.layout.memberCertificateAndKeyFile)).flatMap { CertificateValidity(pem: $0) }?.end
    }

    /// Returns a CA with its own scratch directory, because requests are handled concurrently.
    private func makeCertificateAuthority() -> CertificateAuthority {
        var host = host
        host.layout.scratchDirectoryOverride =
            host.layout.joinServiceRuntimeDirectory.appending(
                "scratch-\(scratchDirectoryCounter.add(1, ordering: .relaxed).newValue)")
        return CertificateAuthority(host: host)
    }

    /// Returns the HTTP status with which to reject the request, or nil if the request has a valid token. The rate
    /// limit is checked and updated under one lock, so that concurrent requests get no more attempts than sequential
    /// requests.
    private func rejectionStatus(for request: ServerRequest, _ tokens: [JoinToken]) -> Int? {
        let accepted =
            switch (request.method, request.path) {
            case ("GET", "/authority"): tokens.map(\.publicID)
            case ("GET", "/invitation"), ("POST", "/certificate"): tokens.map(\.secret)
            default: [String]()
            }
        let presented = request.header("Authorization") ?? ""
        return limiter.withLock { limiter in
            guard limiter.allows(request.clientAddress, at: host.time.now) else { return 429 }
            if accepted.contains(where: { presented.equalsInConstantTime("Bearer \($0)") }) { return nil }
            limiter.recordFailure(request.clientAddress, at: host.time.now)
            log.warning("rejected a request from \(request.clientAddress): no valid join token")
            return 403
        }
    }

    private func validTokens() async -> [JoinToken] {
        await offPool { [host] in TokenFile(host: host).validTokens.map(\.token) }
    }
}
