// The server's options: where to listen, limits for clients, and the handler that answers.

import PatroniClusterModel
import PatroniConfiguration

/// Answers requests. Both functions are called for every method and path.
package protocol RequestHandler: Sendable {
    /// Called on the event loop: must return at once, from memory. Nil: ask ``respond(_:)``.
    func answer(_ request: ServerRequest) -> ServerResponse?
    /// May take its time. It goes on when the client has left.
    func respond(_ request: ServerRequest) async -> ServerResponse
}

/// Where the server listens and how it presents itself.
package struct ServerOptions: Sendable {
    /// Host empty or `*`: all addresses; port 0: any free one.
    package var listen: Endpoint
    package var tls: ServerTLSSettings?
    /// Nil: the system's maximum (API-003).
    package var backlog: Int?
    /// Value of the `Server` header (API-008).
    package var serverToken = "PatroniHTTP"
    package var extraHeaders: [(name: String, value: String)] = []
    package var limits = ServerLimits()

    package init(listen: Endpoint, tls: ServerTLSSettings? = nil) {
        self.listen = listen
        self.tls = tls
    }
}

/// Limits for clients.
package struct ServerLimits: Sendable {
    /// Larger bodies are answered with 413. Default 1 MiB.
    package var body = 1 << 20
    /// Request line and headers together. Default 32 KiB.
    package var head = 32 << 10
    /// Time for the TLS handshake and the first head.
    package var headTimeout: Duration = .seconds(10)
    /// Time for the whole body; then 408.
    package var bodyTimeout: Duration = .seconds(10)
    /// How long a kept connection may stay silent between requests.
    package var idleTimeout: Duration = .seconds(60)
    /// Time for the client to take the answer.
    package var writeTimeout: Duration = .seconds(10)
    /// With more connections those that have been silent longest are closed, or the new one when all are being
    /// answered. Fewer if the system grants fewer open files.
    package var connections = 16_384

    package init() {}
}

/// Why the server does not listen. The text tells the operator what to do.
package enum ServerFailure: Error, Sendable, Hashable, CustomStringConvertible {
    case cannotListen(String)
    case tls(String)

    package var description: String {
        switch self {
        case .cannotListen(let text), .tls(let text): text
        }
    }
}
