// Answers as a test has written them down, for services that can't be had here or that must misbehave on purpose.

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization

/// Answers each request with the next text for its method and path; the last one stays.
final class PlayedServer: RequestHandler {
    private let script: Mutex<[String: [ServerResponse]]>
    private let seen = Mutex<[String]>([])

    /// Keys are like `GET /status`.
    init(_ script: [String: [ServerResponse]]) { self.script = Mutex(script) }

    /// Requests so far, with their bodies.
    var requests: [String] { seen.withLock(\.self) }

    func immediateResponse(to request: ServerRequest) -> ServerResponse? {
        let key = "\(request.method) \(request.path)"
        let token = request.header("X-aws-ec2-metadata-token").map { " token \($0)" } ?? ""
        seen.withLock {
            $0.append(key + token + (request.body.isEmpty ? "" : " " + String(decoding: request.body, as: UTF8.self)))
        }
        return script.withLock { script in
            guard let answers = script[key], let next = answers.first else {
                return .text(404, "nothing is played at \(key)")
            }
            if answers.count > 1 { script[key]?.removeFirst() }
            return next
        }
    }

    func respond(_ request: ServerRequest) async -> ServerResponse { .text(500, "everything is answered at once") }

    /// Runs the body with the server's address.
    func run<Value>(_ body: (String) async throws -> Value) async throws -> Value {
        let server = HTTPServer(handler: self, log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0)))
        let result: Result<Value, any Error>
        do { result = .success(try await body("http://127.0.0.1:\(await server.port ?? 0)")) } catch {
            result = .failure(error)
        }
        await server.stop(by: SystemClock().now + .seconds(2))
        return try result.get()
    }
}
