// The HTTPS connection from `patroni rotate` to the patroni-care service of each node.
//
// Secrets are only pushed, to the address of a member, so old credentials cannot fetch them. Both sides prove that they
// hold a CA key, which only root on a database node can read: the command signs each request with it, and a database
// node presents a certificate that no node certificate can replace.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct RotationClient: Sendable {
    let host: Host

    func send(_ request: RotationRequest, to node: RotationPlan.Node) async throws(NodeError) -> RotationStatus {
        let signed = try await host.tools.run(
            [
                "openssl", "cms", "-sign", "-binary", "-nodetach", "-nocerts", "-keyid", "-outform", "PEM", "-signer",
                CertificateAuthority(host: host).signingCertificateFile.string, "-inkey", host.layout.caKey.string,
            ], input: try NodeError.catching { try JSON(encoding: request).text() })
        var tls = ClientTLSSettings()
        tls.caFile = host.layout.caCertificate
        let (name, port) = (CertificateSubject.joinServiceName, host.layout.ports.joinService)
        let http = try NodeError.catching {
            try HTTPTransport(tls: tls, addressOverrides: [name: node.address], time: host.time)
        }
        let url = "https://\(Endpoint(host: node.isWitness ? node.address : name, port: port))/rotation"
        let response = await Result.of { () async throws(HTTPFailure) in
            try await http.send(
                HTTPRequest(.post, url, body: Array(signed.utf8)),
                by: host.time.now + .seconds(request.step.map { $0.restartsEtcd ? 80 : 30 } ?? 10))
        }
        await http.shutdown()
        switch response {
        case .success(let response):
            if response.isSuccess, let status = try? response.json?.decoded(RotationStatus.self) { return status }
            if let message = response.json?["error"]?.string {
                throw NodeError("on \(node.name): \(message)", isPermanent: response.json?["permanent"] == true)
            }
            throw Self.unreachable(node, port: port, reason: "HTTP status \(response.status)")
        case .failure(let error):
            throw Self.unreachable(node, port: port, reason: error.reason(omitting: url))
        }
    }

    private static func unreachable(_ node: RotationPlan.Node, port: Int, reason: String) -> NodeError {
        NodeError(
            """
            could not reach patroni-care on \(node.name) at \(Endpoint(host: node.address, port: port)): \(reason)
            HINT: On that node, check that patroni-care.service is running, that patroni-swift is not an earlier \
            release, and that port \(port) is open. If the node is down, use --skip \(node.name).
            """)
    }
}

final class RotationRequestHandler: RequestHandler {
    private let participant: RotationParticipant
    private let log = Logger(label: "patroni.care")
    private var host: Host { participant.host }

    init(_ participant: RotationParticipant) { self.participant = participant }

    /// Starts a server on the port of the join service. The caller holds the node's lock.
    func listen() async throws(NodeError) -> HTTPServer {
        let identity = try await participant.issueServiceIdentity()
        let endpoint = Endpoint(host: participant.node.address, port: host.layout.ports.joinService)
        var options = ServerOptions(
            listen: endpoint, tls: ServerTLSSettings(identity: TLSIdentity(certificateFile: identity)))
        (options.limits.maximumBodySize, options.limits.maximumConnections) = (64 << 10, 16)
        let server = HTTPServer(handler: self, log: log, time: host.time, checkingFilesEvery: .milliseconds(200))
        do throws(ServerFailure) { try await server.apply(options) } catch {
            throw NodeError("could not listen for rotation requests on \(endpoint): \(error)")
        }
        return server
    }

    func immediateResponse(to request: ServerRequest) -> ServerResponse? {
        request.method == "POST" && request.path == "/rotation"
            ? nil : .text(503, "nodes cannot join while a credential rotation is in progress")
    }

    func respond(_ request: ServerRequest) async -> ServerResponse {
        let verification = [
            "openssl", "cms", "-verify", "-binary", "-inform", "PEM", "-noverify", "-nointern", "-certfile",
            host.layout.caCertificate.string,
        ]
        guard let text = try? await host.tools.run(verification, input: String(decoding: request.body, as: UTF8.self)),
            let verified = try? JSON.parse(text).decoded(RotationRequest.self),
            verified.recipient == participant.node.name
        else {
            log.warning("rejected a rotation request from \(request.clientAddress): invalid signature or recipient")
            return .bareStatus(403)
        }
        do throws(NodeError) {
            if let step = verified.step {
                try await host.withNodeLock { () throws(NodeError) in try await participant.perform(step, verified) }
                log.info("completed a rotation step for \(request.clientAddress): \(step.summary)")
            }
            let status = try participant.status()
            return .json(200, try NodeError.catching { try JSON(encoding: status) })
        } catch { return .json(409, ["error": .string(error.description), "permanent": .bool(error.isPermanent)]) }
    }
}

extension Host {
    /// Runs `body` while holding the node's lock, which also excludes the other jobs of the same process.
    func withNodeLock<Value>(_ body: () async throws(NodeError) -> Value) async throws(NodeError) -> Value {
        let lock = try await retrying(within: .seconds(30)) { () throws(NodeError) in
            guard let lock = NodeLock(layout.lockFile) else {
                throw NodeError("another patroni command or a patroni-care job is running")
            }
            return lock
        }
        defer { lock.release() }
        return try await body()
    }
}
