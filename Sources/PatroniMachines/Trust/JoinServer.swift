// The server that `patroni join` asks. It changes nothing, and listens only while a token is valid.

import Logging
import PatroniConfiguration
import PatroniCore
import PatroniHTTP
import PatroniPlatform
import Synchronization

/// `GET /authority` wants a token's name, `GET /invitation` its secret. All else gets a bare 403, and 429 while its address waits.
final class JoinServer: RequestHandler {
    typealias Inviting = @Sendable (_ isWitness: Bool, _ client: String) async throws(MachineFailure) -> Invitation

    private let host: Host
    private let invite: Inviting
    private let log = Logger(label: "patroni.door")
    private let guesses = Mutex(AuthRateLimiter())

    init(_ host: Host, invite: @escaping Inviting) {
        self.host = host
        self.invite = invite
    }

    /// Returns when the last token has ended. `opened` is called once the door listens, or is known to stay shut.
    func serve(at address: String, opened: @Sendable () -> Void) async throws(MachineFailure) {
        if await tokens().isEmpty { return opened() }
        let place = Endpoint(host: address, port: host.layout.ports.door)
        let identity = TLSIdentity(certificateFile: host.layout.memberIdentity)
        var options = ServerOptions(listen: place, tls: ServerTLSSettings(identity: identity))
        (options.limits.body, options.limits.head, options.limits.connections) = (0, 2048, 64)
        let server = HTTPServer(handler: self, log: log, time: host.time)
        do throws(ServerFailure) { try await server.apply(options) } catch {
            throw MachineFailure("the door can't open at \(place): \(error)")
        }
        opened()
        while await !tokens().isEmpty, !Task.isCancelled { await host.time.sleep(until: host.time.now + .seconds(1)) }
        await server.stop(by: host.time.now + .seconds(5))
    }

    func answer(_ request: ServerRequest) -> ServerResponse? {
        guesses.withLock { $0.mayTry(request.clientAddress, at: host.time.now) } ? nil : .bareStatus(429)
    }

    func respond(_ request: ServerRequest) async -> ServerResponse {
        if let status = refusal(of: request, await tokens()) { return .bareStatus(status) }
        do throws(MachineFailure) {
            if request.path == "/authority" { return .text(200, try OwnedFile.read(host.layout.authority)) }
            let invitation = try await invite(request.queryFlags.contains("witness"), request.clientAddress)
            log.info("\(request.clientAddress) has shown a valid token, and is invited")
            return .json(200, invitation.json)
        } catch { return .text(503, "\(error)") }
    }

    /// Checks and counts under one lock, so that requests side by side get no more tries than requests in a row.
    private func refusal(of request: ServerRequest, _ tokens: [JoinToken]) -> Int? {
        let words =
            switch (request.method, request.path) {
            case ("GET", "/authority"): tokens.map(\.name)
            case ("GET", "/invitation"): tokens.map(\.secret)
            default: [String]()
            }
        let shown = request.header("Authorization") ?? ""
        return guesses.withLock { guesses in
            guard guesses.mayTry(request.clientAddress, at: host.time.now) else { return 429 }
            if words.contains(where: { Self.areSame("Bearer \($0)", shown) }) { return nil }
            guesses.wasWrong(request.clientAddress, at: host.time.now)
            log.warning("\(request.clientAddress) has shown no valid token")
            return 403
        }
    }

    /// Takes the same time wherever the two differ.
    private static func areSame(_ one: String, _ other: String) -> Bool {
        one.utf8.count == other.utf8.count && zip(one.utf8, other.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private func tokens() async -> [JoinToken] { await offPool { [host] in TokenFile(host: host).valid.map(\.token) } }
}
