// The client of the join service. It sends the token's secret only after it has verified the server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct JoinClient: Sendable {
    let endpoint: Endpoint
    let token: JoinToken
    let host: Host
    /// How long an unreachable service is retried. The service restarts whenever a token is created.
    var connectionRetryTimeout = Duration.seconds(5)

    func fetchBundle(asWitness: Bool) async throws(NodeError) -> JoinBundle {
        let authority = try await fetchCACertificate()
        if !token.requiresServiceCertificate {
            host.printLine(
                """
                WARNING: This token was issued by an earlier release, which uses weaker server verification. The \
                server at \(endpoint) belongs to the cluster, but might not be the cluster's join service.
                """)
        }
        let response = try await send(.get, asWitness ? "invitation?witness&csr" : "invitation", trusting: authority)
        guard var bundle = JoinBundle(response.json) else {
            throw NodeError(
                "could not parse the response of \(endpoint)\nHINT: Install the same version of patroni-swift on both nodes."
            )
        }
        bundle.pemFiles[SetupPlan.caCertificateFileName] = authority
        try bundle.validate()
        return bundle
    }

    /// Generates a private key for a joining witness and has the join service sign a certificate. Returns the witness's
    /// record with both added to its setup plan.
    func addingCertificate(to witness: NodeRecord) async throws(NodeError) -> NodeRecord {
        // Skip the request if the plan contains the CA key. An older join service cannot sign certificates and sends
        // the CA key instead. `WitnessCertificateRenewal` deletes that key later.
        guard var plan = witness.unfinishedSetupPlan, plan.pemFiles[SetupPlan.caKeyFileName] == nil else {
            return witness
        }
        let request = try await SigningRequest(host.tools)
        let body: JSON = [
            "name": .string(witness.name), "address": .string(witness.address), "request": .string(request.requestPEM),
        ]
        let response = try await send(.post, "certificate", body: body, trusting: try await fetchCACertificate())
        guard let identity = await request.certificateAndKeyPEM(with: response.text, host.tools) else {
            throw NodeError("\(endpoint) did not return a certificate for this node's key")
        }
        plan.pemFiles[host.layout.memberCertificateAndKeyFile.fileName] = identity
        var certified = witness
        certified.stage = .settingUp(plan)
        return certified
    }

    /// Fetches the CA certificate from the unverified server, and checks it against the hash in the token.
    private func fetchCACertificate() async throws(NodeError) -> String {
        var tls = ClientTLSSettings()
        tls.verifiesServer = false
        let request = HTTPRequest(
            .get, "https://\(endpoint)/authority", headers: [("Authorization", "Bearer \(token.publicID)")])
        let text = try await send(request, tls).text
        guard let authority = try? await CertificateAuthority.firstCertificate(in: text, host.tools),
            authority.hash == token.caHash
        else {
            throw NodeError(
                """
                \(endpoint) does not belong to the cluster that issued this token, so the token's secret was not sent
                HINT: Check the address, and check that the token was copied correctly.
                """)
        }
        return authority.pem
    }

    /// Sends a request with the token's secret.
    private func send(_ method: HTTPRequest.Method, _ path: String, body: JSON? = nil, trusting authority: String)
        async throws(NodeError) -> HTTPClientResponse
    {
        var tls = ClientTLSSettings()
        tls.caData = Array(authority.utf8)
        tls.verifiesHostname = token.requiresServiceCertificate
        let server = Endpoint(host: CertificateSubject.joinServiceName, port: endpoint.port)
        let request = HTTPRequest(
            method, "https://\(tls.verifiesHostname ? server : endpoint)/\(path)",
            headers: [("Authorization", "Bearer \(token.secret)")], body: body.map { Array($0.text().utf8) })
        return try await send(request, tls)
    }

    private func send(_ request: HTTPRequest, _ tls: ClientTLSSettings) async throws(NodeError) -> HTTPClientResponse {
        let http = try NodeError.catching {
            try HTTPTransport(
                tls: tls, addressOverrides: [CertificateSubject.joinServiceName: endpoint.host], time: host.time)
        }
        let deadline = host.time.now + connectionRetryTimeout
        return try await retrying(within: AuthRateLimiter.maximumDelay + connectionRetryTimeout) {
            () throws(NodeError) in
            let response: HTTPClientResponse
            do throws(HTTPFailure) {
                response = try await http.send(request, by: host.time.now + .seconds(30), maximumBody: 1 << 20)
            } catch {
                let reason = error.reason(omitting: request.redactedURL)
                if case .tlsFailed = error {
                    throw NodeError(
                        "could not verify that \(endpoint) is the cluster's join service, so the token's secret was not "
                            + "sent: \(reason)\nHINT: Check the address, and the clocks of both nodes.",
                        isPermanent: true)
                }
                throw NodeError(
                    """
                    could not reach the join service at \(endpoint): \(reason)
                    HINT: The join service runs only on the node that issued the token, and only until the token \
                    expires. Run "patroni token" on that node, and open port \(endpoint.port) in its firewall.
                    """,
                    isPermanent: host.time.now >= deadline)
            }
            switch response.status {
            case 200: return response
            case 429:
                throw NodeError(
                    """
                    \(endpoint) is rate-limiting this node after requests with invalid tokens
                    HINT: Wait one minute, and run this command again.
                    """)
            case 403:
                throw NodeError(
                    """
                    \(endpoint) rejected the join token: it is unknown, expired or revoked
                    HINT: Run "patroni token" on that node to create a new token.
                    """,
                    isPermanent: true)
            default:
                throw NodeError(
                    "\(endpoint) rejected the join request: \(response.text.prefix(500))", isPermanent: true)
            }
        }
    }
}

extension HTTPFailure {
    /// Returns the description without `url`. The host in a URL of the join service is a certificate name, not an address.
    func reason(omitting url: String) -> String { String("\(self)".trimmingPrefix("\(url): ")) }
}
