// A plain HTTPS client for the test server's own tests: one question at a time, and watches read line by line.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport

struct TestClient: Sendable {
    let base: String
    let http: HTTPTransport
    var token: String?

    init(_ address: Endpoint, authority: String, token: String?) throws {
        var tls = ClientTLSSettings()
        tls.caFile = FilePath(authority)
        // The certificate names the service; the single API servers are reached by address.
        tls.verifiesHostname = false
        http = try HTTPTransport(tls: tls)
        base = "https://\(address)"
        self.token = token
    }

    private func request(_ method: HTTPRequest.Method, _ path: String, _ body: JSON?, _ type: String?) -> HTTPRequest {
        var headers: [(name: String, value: String)] = []
        if let token { headers.append(("Authorization", "Bearer \(token)")) }
        if let type { headers.append(("Content-Type", type)) }
        return HTTPRequest(method, base + path, headers: headers, body: body.map { Array($0.text().utf8) })
    }

    func ask(
        _ method: HTTPRequest.Method, _ path: String, _ body: JSON? = nil, type: String? = nil, seconds: Int = 100
    ) async throws -> HTTPClientResponse {
        let type = type ?? (body == nil ? nil : method == .patch ? Self.strategic : "application/json")
        return try await http.send(
            request(method, path, body, type), by: SystemClock().now + .seconds(seconds), maximumBody: 4 << 20)
    }

    static let strategic = "application/strategic-merge-patch+json"

    /// Opens a watch; its lines are collected until it ends or the returned object is let go.
    func watch(_ path: String) async throws -> OpenWatch {
        let stream = try await http.stream(request(.get, path, nil, nil), headBy: SystemClock().now + .seconds(100))
        return OpenWatch(stream)
    }
}

/// How a watch ended.
enum WatchEnd: Sendable, Hashable {
    case open
    case proper
    case lost
}

final class OpenWatch: Sendable {
    private final class Received: Sendable {
        let state = Mutex((text: "", end: WatchEnd.open))
    }

    let status: Int
    private let received: Received
    private let task: Task<Void, Never>

    init(_ stream: HTTPStream) {
        status = stream.status
        let received = Received()
        self.received = received
        task = Task {
            var end = WatchEnd.proper
            do {
                try await stream.forEach { bytes in
                    received.state.withLock { $0.text += String(decoding: bytes, as: UTF8.self) }
                    return true
                }
            } catch {
                end = .lost
            }
            received.state.withLock { [end] in $0.end = end }
        }
    }

    func close() { task.cancel() }

    var end: WatchEnd { received.state.withLock { $0.end } }

    /// The events so far, each line parsed.
    var events: [JSON] {
        received.state.withLock { $0.text }.split(separator: "\n").compactMap { try? JSON.parse(String($0)) }
    }

    /// Waits until the watch has received `count` events, or has ended.
    func waitForEvents(_ count: Int) async throws {
        try await eventually("\(count) events", within: .seconds(100), every: .milliseconds(5)) {
            events.count >= count || end != .open
        }
    }

    func waitForEnd() async throws -> WatchEnd {
        try await eventually("the end of the watch", within: .seconds(100), every: .milliseconds(5)) { end != .open }
        return end
    }
}
