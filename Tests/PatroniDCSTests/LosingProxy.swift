// A line to etcd on which answers get lost: the request arrives and is carried out, perhaps late, and its answer is not
// passed on.

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization

/// Passes requests on; `lose(next:)` swallows the answer to the next request for a path.
final class LosingProxy: Sendable {
    private let handler: Handler
    private let server: HTTPServer
    let port: Int

    init(to target: Int) async throws {
        handler = Handler(target: target, client: try HTTPTransport())
        server = HTTPServer(handler: handler, log: Logger(label: "proxy"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0)))
        port = await server.port ?? 0
    }

    /// `arriving`: so much later.
    func lose(next path: String, arriving delay: Duration = .zero) {
        handler.state.withLock { ($0.losing, $0.delay) = (path, delay) }
    }
    /// The request that is to be lost has not come yet.
    var isWaiting: Bool { handler.state.withLock { $0.losing != nil } }
    var lost: Int { handler.state.withLock { $0.lost } }
    func stop() async { await server.stop(by: SystemClock().now + .seconds(1)) }

    private final class Handler: RequestHandler {
        let target: Int
        let client: HTTPTransport
        let state = Mutex((losing: String?.none, delay: Duration.zero, lost: 0))

        init(target: Int, client: HTTPTransport) {
            self.target = target
            self.client = client
        }

        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

        func respond(_ request: ServerRequest) async -> ServerResponse {
            // The watch is an endless answer, which this proxy can't pass on; reads go to the server then.
            if request.path.hasSuffix("/watch") { return .text(503, "no streams here") }
            let body = request.body.isEmpty ? nil : request.body
            let method: HTTPRequest.Method = request.method == "GET" ? .get : .post
            let out = HTTPRequest(
                method, "http://127.0.0.1:\(target)\(request.path)", headers: [("Content-Type", "application/json")],
                body: body)
            let delay = state.withLock { state -> Duration? in
                guard state.losing == request.path else { return nil }
                state.losing = nil
                return state.delay
            }
            // Whoever asked may be gone by then.
            let answer = await Task { [client] in
                if let delay, delay > .zero { try? await Task.sleep(for: delay) }
                return try? await client.send(out, by: SystemClock().now + .seconds(60))
            }.value
            guard let answer else { return .text(502, "no answer") }
            if delay != nil {
                state.withLock { $0.lost += 1 }
                return .text(504, "the answer got lost")
            }
            return ServerResponse(status: answer.status, contentType: "application/json", body: answer.body)
        }
    }
}
