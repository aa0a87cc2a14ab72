// Sends requests to the Consul agent and retries transient failures until the deadline.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// A response from Consul.
struct ConsulResponse: Sendable {
    var status: Int
    var body: [UInt8]
    /// The Consul index of the state that was read.
    var consulIndex: Int64?

    var json: JSON { (try? JSON.parse(body)) ?? .null }
    var bodyExcerpt: String { String(decoding: body.prefix(200), as: UTF8.self) }
}

struct ConsulRequest: Sendable {
    var method = HTTPRequest.Method.get
    /// The URL-escaped path relative to `/v1/`.
    var path: String
    var query: [String] = []
    var body: JSON?
}

/// The HTTP client for Consul. It uses a single address, because the Consul agent forwards requests to the servers.
actor ConsulGateway: DCSGateway {
    static let name = "consul"
    /// Divides the timeout between two attempts, so that one hanging connection cannot use up the whole timeout.
    static let attemptsPerServerByServerCount = [2]
    var lastResponseTime = Duration.zero
    nonisolated let http: HTTPTransport
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    private(set) var settings: ConsulSettings

    init(_ settings: ConsulSettings, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        http = try HTTPTransport(tls: settings.tls, time: time, logger: logger)
    }

    func close() async { await http.shutdown() }

    /// Applies a new token, certificates and tags. Returns an error message on failure.
    func reload(_ new: ConsulSettings) async -> String? {
        do throws(HTTPFailure) { try await http.applyTLSSettings(new.tls) } catch { return "\(error)" }
        // Keep the old endpoint, because a different Consul cluster would have different keys.
        let endpoint = settings.endpoint
        settings = new
        settings.endpoint = endpoint
        return nil
    }

    func serversToTry(isRetry: Bool, by deadline: Moment) -> [Endpoint] { [settings.endpoint] }

    // Consul is reached through a single endpoint, so there is no server order to update.
    func makePreferredServer(_ server: Endpoint) {}
    func handleAllServersFailed() {}

    /// Sends a request with retries. The statuses 404 and 409 are returned as responses and not thrown.
    func call(
        _ call: ConsulRequest, isUrgent: Bool = true, by deadline: Moment
    ) async throws(DCSError) -> RetriedResponse<ConsulResponse> {
        try await withRetries(isUrgent: isUrgent, by: deadline) { _, end throws(RequestFailure) in
            try await sendOnce(call, by: end)
        }
    }

    /// Sends a request once, without retries.
    func sendOnce(_ call: ConsulRequest, by deadline: Moment) async throws(RequestFailure) -> ConsulResponse {
        let response: HTTPClientResponse
        do throws(HTTPFailure) { response = try await http.send(request(call), by: deadline) } catch {
            throw RequestFailure(Self.name, error)
        }
        let result = ConsulResponse(
            status: response.status, body: response.body,
            consulIndex: response.header("X-Consul-Index").flatMap { Int64($0) }
        )
        let message = "consul \(settings.endpoint): HTTP \(response.status) \(result.bodyExcerpt)"
        switch response.status {
        case 200, 404, 409: return result
        // Consul rejected the session TTL as too short. Return the response, so that the caller can parse the minimum
        // TTL from it.
        case 500 where result.bodyExcerpt.contains("Invalid Session TTL"): return result
        case 401, 403: throw .permanentlyRejected(accessDenied("HTTP \(response.status) \(result.bodyExcerpt)"))
        case 400, 405, 413: throw .permanentlyRejected(DCSError(.protocolViolation, message))
        default:
            let failure = DCSError(.unavailable, message)
            throw result.bodyExcerpt.contains("No cluster leader") ? .notApplied(failure) : .outcomeUnknown(failure)
        }
    }

    func accessDenied(_ reason: String) -> DCSError {
        DCSError(.denied, "consul \(settings.endpoint): \(reason) (check consul.token and its ACL policy)")
    }

    private func request(_ call: ConsulRequest) -> HTTPRequest {
        let query = call.query + (settings.datacenter.map { ["dc=\($0.urlEscaped())"] } ?? [])
        let url =
            "\(settings.usesTLS ? "https" : "http")://\(settings.endpoint)/v1/\(call.path)"
            + (query.isEmpty ? "" : "?" + query.joined(separator: "&"))
        var headers = [(name: "User-Agent", value: DCSFactory.userAgent)]
        if let token = settings.token { headers.append(("X-Consul-Token", token)) }
        return HTTPRequest(call.method, url, headers: headers, body: call.body.map { Array($0.text().utf8) })
    }
}
