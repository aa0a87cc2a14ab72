// The options of the HTTP server, its limits for clients, and the request handler protocol.

import PatroniClusterModel
import PatroniConfiguration

/// Handles requests. The methods can be called for any HTTP method and path.
package protocol RequestHandler: Sendable {
    /// Returns whether to keep the body of a request whose head has arrived. Otherwise the other methods receive an empty
    /// body. This method runs on the event loop and must not block.
    func needsBody(of request: ServerRequest) -> Bool
    /// Returns a response if one is available without I/O. If the result is nil, the server calls ``respond(_:)``
    /// instead. This method runs on the event loop and must not block.
    func immediateResponse(to request: ServerRequest) -> ServerResponse?
    /// Produces a response asynchronously. It keeps running if the client disconnects.
    func respond(_ request: ServerRequest) async -> ServerResponse
}

extension RequestHandler {
    package func needsBody(of request: ServerRequest) -> Bool { true }
}

/// The listen address, TLS settings and response headers of the server.
package struct ServerOptions: Sendable {
    /// An empty host or `*` selects all addresses, and port 0 selects any free port.
    package var listen: Endpoint
    package var tls: ServerTLSSettings?
    /// The listen backlog, or nil for the system maximum (API-003).
    package var backlog: Int?
    /// Value of the `Server` header (API-008).
    package var serverHeaderValue = "PatroniHTTP"
    package var extraHeaders: [(name: String, value: String)] = []
    package var limits = ServerLimits()

    package init(listen: Endpoint, tls: ServerTLSSettings? = nil) {
        self.listen = listen
        self.tls = tls
    }
}

/// The size limits, timeouts and connection limit that the HTTP server imposes on clients.
package struct ServerLimits: Sendable {
    /// The maximum body size, 1 MiB by default. Larger bodies are rejected with 413.
    package var maximumBodySize = 1 << 20
    /// The maximum combined size of the bodies of all connections, beyond which requests are rejected with 503. A body that
    /// is no larger than ``maximumHeadSize`` is not counted, so that large requests cannot exclude those of the members.
    package var maximumTotalBodySize = 16 << 20
    /// The maximum combined size of the request line and headers, 32 KiB by default.
    package var maximumHeadSize = 32 << 10
    package var handshakeTimeout: Duration = .seconds(10)
    /// The timeout for the first request head, which begins after the TLS handshake.
    package var firstRequestHeadTimeout: Duration = .seconds(10)
    /// The timeout for the whole body, after which the server responds with 408.
    package var bodyTimeout: Duration = .seconds(10)
    /// How long a persistent connection can be idle between requests.
    package var idleTimeout: Duration = .seconds(60)
    /// The timeout for the client to receive the response.
    package var writeTimeout: Duration = .seconds(10)
    /// The maximum number of connections. It is reduced if the limit on open files is lower. At the maximum, the server
    /// closes the connections that have been idle longest, or rejects the new connection if all connections are busy.
    package var maximumConnections = 16_384

    package init() {}
}

/// The reason why the server cannot listen. The message includes advice for the administrator.
package enum ServerFailure: Error, Sendable, Hashable, CustomStringConvertible {
    case cannotListen(String)
    case invalidTLSSettings(String)

    package var description: String {
        switch self {
        case .cannotListen(let text), .invalidTLSSettings(let text): text
        }
    }
}
