// Sends requests to etcd's v2 API on any server that responds (DCS-062 to DCS-064, DCS-072 to DCS-081).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct Etcd2Response: Sendable {
    var json: JSON
    /// The etcd index at the time of the response.
    var etcdIndex: Int64

    /// The etcd error code: 100 for a missing key, 101 and 105 for a failed condition, and 401 if the requested history
    /// is no longer available.
    var errorCode: Int? { json["errorCode"]?.int.map { Int($0) } }
    var isKeyNotFound: Bool { errorCode == 100 }
}

struct Etcd2Request: Sendable {
    var method = HTTPRequest.Method.get
    /// The URL-escaped path relative to `/v2/`.
    var path: String
    /// The parameters, sent in the body of a PUT request and in the query string otherwise.
    var fields: [(name: String, value: String)] = []
}

actor Etcd2Gateway: EtcdClient {
    static let name = "etcd"
    var lastResponseTime = Duration.zero
    nonisolated let http: HTTPTransport
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    private var settings: Etcd3Settings
    var hosts: EtcdHosts

    init(_ settings: Etcd3Settings, seed: Int, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        http = try HTTPTransport(tls: settings.tls, time: time, logger: logger)
        hosts = EtcdHosts(settings, startingAt: seed, discovery: EtcdDiscovery(settings, time: time))
    }

    func close() async { await http.shutdown() }

    /// Applies new credentials and certificates. Returns an error message on failure.
    func reload(_ new: Etcd3Settings) async -> String? {
        do throws(HTTPFailure) { try await http.applyTLSSettings(new.tls) } catch { return "\(error)" }
        settings.tls = new.tls
        settings.credentials = new.credentials
        return nil
    }

    func call(
        _ call: Etcd2Request, isUrgent: Bool = true, by deadline: Moment
    ) async throws(DCSError) -> RetriedResponse<Etcd2Response> {
        let response = try await withRetries(isUrgent: isUrgent, by: deadline) { host, end throws(RequestFailure) in
            try await sendOnce(call, at: host, by: end)
        }
        refreshMembersIfDue()
        return response
    }

    func fetchEtcdMemberList(by deadline: Moment) async -> JSON? {
        try? await sendOnce(Etcd2Request(path: "members"), at: hosts.currentURL, by: deadline).json["members"]
    }

    /// Sends a request once, to the etcd server that is `offset` positions after the current one in the server list.
    func sendOnce(_ call: Etcd2Request, offset: Int, by deadline: Moment) async throws(RequestFailure) -> Etcd2Response
    {
        try await sendOnce(call, at: hosts.host(atOffset: offset), by: deadline)
    }

    private func sendOnce(_ call: Etcd2Request, at host: String, by deadline: Moment) async throws(RequestFailure)
        -> Etcd2Response
    {
        let response: HTTPClientResponse
        do throws(HTTPFailure) { response = try await http.send(request(call, host), by: deadline) } catch {
            throw RequestFailure(Self.name, error)
        }
        let json = response.json ?? .null
        let index = response.header("X-Etcd-Index").flatMap { Int64($0) } ?? json["index"]?.int ?? 0
        let result = Etcd2Response(json: json, etcdIndex: index)
        let message =
            "etcd \(host): HTTP \(response.status) \(response.text.prefix(100).split(separator: "\n").first ?? "")"
        switch (response.status, result.errorCode) {
        case (200...201, _), (_, 100?), (_, 101?), (_, 105?), (_, 401?): return result
        case (401, _), (_, 110?):
            throw .permanentlyRejected(DCSError(.denied, "\(message) (check etcd.username and etcd.password)"))
        case (404, nil):
            throw .permanentlyRejected(
                DCSError(
                    .denied,
                    """
                    etcd \(host): the v2 API is not enabled (use the "etcd3" section instead of "etcd", or start \
                    etcd with --enable-v2)
                    """
                ))
        // The etcd servers are electing a leader, or were doing so during the request.
        case (_, 300?), (_, 301?), (500..., _): throw .outcomeUnknown(DCSError(.unavailable, message))
        default: throw .permanentlyRejected(DCSError(.protocolViolation, message))
        }
    }

    private func request(_ call: Etcd2Request, _ host: String) -> HTTPRequest {
        let fields = call.fields.map { "\($0.name)=\($0.value.urlEscaped())" }.joined(separator: "&")
        var request = HTTPRequest(
            call.method, "\(host)/v2/\(call.path)", headers: [("User-Agent", DCSFactory.userAgent)])
        if let login = settings.credentials {
            request.addBasicAuthentication(username: login.username, password: login.password)
        }
        if call.method == .put {
            request.headers.append(("Content-Type", "application/x-www-form-urlencoded"))
            request.body = Array(fields.utf8)
        } else if !fields.isEmpty {
            request.url += "?\(fields)"
        }
        return request
    }
}
