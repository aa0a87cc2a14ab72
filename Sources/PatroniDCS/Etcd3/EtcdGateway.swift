// Sends requests to etcd's v3 API. It authenticates, determines the API prefix, and detects servers isolated by a
// network partition.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

struct EtcdResponse: Sendable {
    var json: JSON
    /// Whether etcd rejected a write because the key's lease has expired. All other etcd errors are thrown.
    var isLeaseLost = false
}

actor EtcdGateway: EtcdClient {
    static let name = "etcd3"
    var lastResponseTime = Duration.zero
    nonisolated let http: HTTPTransport
    nonisolated let time: any TimeSource
    nonisolated let logger: Logger
    private(set) var settings: Etcd3Settings
    /// The credentials from before the last reload, kept as a fallback until etcd accepts the new credentials. An
    /// operator can therefore change the password in etcd and in the configuration file in either order.
    private var formerCredentials: Credentials?
    var hosts: EtcdHosts
    /// The URL path prefix of the etcd API: `/v3`, or `/v3beta` or `/v3alpha` for older servers (DCS-086). Nil until
    /// detected.
    private var apiPrefix: String?
    private var authToken: String?
    /// The response header with the highest Raft term. A response with a lower term comes from an isolated server
    /// (DCS-108).
    private var headerWithHighestTerm: EtcdHeader?
    /// Whether a response with an outdated Raft term has arrived since the last valid response.
    private var hasSeenOldTerm = false
    /// Increases each time that a response reveals a new etcd leader or a rebuilt etcd cluster.
    private(set) var leaderChangeCount = 0
    /// The path of this node's ``EtcdMembership`` file. It is nil for clients such as `patronictl` that do not act as a
    /// cluster member.
    private let membershipFile: FilePath?
    private var membership: EtcdMembership?
    /// Whether this node's etcd membership has been verified since the node was last possibly unreachable. Only an
    /// unreachable node can be removed from etcd. The flag is therefore reset when no etcd server responds and when the
    /// agent needs a new lease.
    private var isMembershipVerified = false

    /// Creates the gateway. Pass `discovery` to look up SRV records with a name server other than the system's.
    init(
        settings: Etcd3Settings, seed: Int, time: any TimeSource, logger: Logger, discovery: EtcdDiscovery? = nil,
        membershipFile: FilePath? = nil, localHost: String? = nil
    ) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        self.membershipFile = membershipFile
        http = try HTTPTransport(tls: settings.tls, time: time, logger: logger)
        hosts = EtcdHosts(
            settings, startingAt: seed, discovery: discovery ?? EtcdDiscovery(settings, time: time))
        hosts.memberListLifetime = .seconds(300)
        hosts.localHost = localHost
    }

    func applyTimings(_ timings: DCSTimings) { hosts.memberListLifetime = timings.ttl * 10 }
    func close() async { await http.shutdown() }

    // MARK: Requests

    /// Posts `body` to an API path such as `kv/range`.
    func call(
        _ path: String, _ body: JSONObject, isUrgent: Bool = true, by deadline: Moment
    ) async throws(DCSError) -> RetriedResponse<EtcdResponse> {
        var (mayRenewToken, wasResent) = (true, false)
        if path == "lease/grant" { isMembershipVerified = false }
        var response = try await withRetries(isUrgent: isUrgent, by: deadline) { host, end throws(RequestFailure) in
            switch try await sendAgainAfterElection(to: host, path: path, body: body, by: end, &wasResent) {
            case .success(let json): return EtcdResponse(json: json)
            case .failure(let refusal) where refusal.isLeaseLost: return EtcdResponse(json: .null, isLeaseLost: true)
            case .failure(let refusal):
                guard refusal.requiresNewToken, authToken != nil, mayRenewToken else {
                    throw .permanentlyRejected(makeDCSError(from: refusal, host: host))
                }
                (authToken, mayRenewToken) = (nil, false)
                throw .notApplied(makeDCSError(from: refusal, host: host))
            }
        }
        if wasResent { response.wasRepeated = true }
        refreshMembersIfDue()
        returnToLocalServerIfDue()
        return response
    }

    /// Switches to the server on this node once it serves a linearizable read. A server on the primary's node or in
    /// its site would fail together with the primary, and its timeout would delay the failover.
    private func returnToLocalServerIfDue() {
        guard let url = hosts.beginLocalProbeIfDue(at: time.now) else { return }
        Task {
            let result = try? await sendOnce(
                to: url, path: "kv/range", body: EtcdMembership.linearizableReadRequestBody, by: time.now + .seconds(1))
            if case .success? = result { return hosts.prefer(url) }
            // The next request can be `loop_wait` away, and might be the one that a failover waits for.
            Task { [weak self, time] in
                await time.sleep(until: time.now + EtcdHosts.localProbeInterval)
                await self?.returnToLocalServerIfDue()
            }
        }
    }

    /// Opens a streaming response from the etcd server that is `offset` positions after the current one in the server
    /// list.
    func openStream(
        _ path: String, _ body: JSONObject, offset: Int, headBy deadline: Moment
    ) async throws(DCSError) -> HTTPStream {
        do throws(RequestFailure) {
            try await verifyMembership(at: hosts.host(atOffset: offset), by: deadline)
            let request = try await makeAuthenticatedRequest(
                to: hosts.host(atOffset: offset), path: path, body: body, by: deadline)
            do throws(HTTPFailure) { return try await http.stream(request, headBy: deadline) } catch {
                throw RequestFailure(Self.name, error)
            }
        } catch { throw error.failure }
    }

    func fetchEtcdMemberList(by deadline: Moment) async -> JSON? {
        try? await sendOnce(to: hosts.currentURL, path: "cluster/member/list", body: [:], by: deadline).get()["members"]
    }

    /// Discards the authentication token after it has become invalid.
    func discardToken() { authToken = nil }

    private func makeDCSError(from refusal: EtcdAPIError, host: String) -> DCSError {
        let advice: String? =
            if refusal.message.contains("user name is empty"), settings.credentials == nil {
                "authentication is required (set etcd3.username and etcd3.password)"
            } else if refusal.message.contains("invalid user ID or password") {
                "invalid user name or password (check etcd3.username and etcd3.password)"
            } else { nil }
        return DCSError(
            advice != nil || refusal.requiresNewToken ? .denied : .protocolViolation,
            "etcd3 \(host): \(advice ?? refusal.message)")
    }

    // MARK: Single attempts

    /// Sends a request, and repeats it if etcd elects a leader in the meantime. A server does not repeat a request that
    /// it has forwarded to a failed leader, so the request would time out long after the election.
    private func sendAgainAfterElection(
        to host: String, path: String, body: JSONObject, by deadline: Moment, _ wasResent: inout Bool
    ) async throws(RequestFailure) -> Result<JSON, EtcdAPIError> {
        if hosts.urls.count > 1, let term = headerWithHighestTerm?.raftTerm {
            let outcome = PendingValue<Result<Result<JSON, EtcdAPIError>, RequestFailure>?>()
            let request = Task {
                outcome.resolve(
                    await Result.of { () async throws(RequestFailure) in
                        try await sendOnce(to: host, path: path, body: body, by: deadline)
                    })
            }
            Task {
                var pause = Duration.milliseconds(500)
                while time.now + pause < deadline, await outcome.value(by: time.now + pause, time: time) == nil {
                    let members = try? await sendOnce(to: host, path: "cluster/member/list", body: [:], by: deadline)
                    if let header = EtcdHeader(try? members?.get()["header"]), header.raftTerm > term {
                        outcome.resolve(nil)
                    }
                    pause = .milliseconds(150)
                }
            }
            let first = await withTaskCancellationHandler {
                await outcome.value(by: .distantFuture, time: time)
            } onCancel: {
                request.cancel()
            }
            if let result = first ?? nil { return try result.get() }
            request.cancel()
            wasResent = true
        }
        return try await sendOnce(to: host, path: path, body: body, by: deadline)
    }

    /// Sends a request once and returns etcd's result or error.
    private func sendOnce(
        to host: String, path: String, body: JSONObject, by deadline: Moment
    ) async throws(RequestFailure) -> Result<JSON, EtcdAPIError> {
        try await verifyMembership(at: host, by: deadline)
        let result = try await post(
            try await makeAuthenticatedRequest(to: host, path: path, body: body, by: deadline), host, by: deadline)
        guard case .success(let json) = result, let header = EtcdHeader(json["header"] ?? json["result"]?["header"])
        else { return result }
        if let headerWithHighestTerm, headerWithHighestTerm.clusterID == header.clusterID,
            header.raftTerm < headerWithHighestTerm.raftTerm
        {
            hasSeenOldTerm = true
            throw .outcomeUnknown(
                DCSError(
                    .unavailable,
                    """
                    etcd3 \(host): stale Raft term \(header.raftTerm) (expected at least \
                    \(headerWithHighestTerm.raftTerm)), the server is probably isolated from the etcd cluster
                    """
                ))
        }
        if let headerWithHighestTerm,
            headerWithHighestTerm.clusterID != header.clusterID || headerWithHighestTerm.raftTerm != header.raftTerm
        {
            leaderChangeCount += 1
        }
        (headerWithHighestTerm, hasSeenOldTerm) = (header, false)
        return result
    }

    /// Throws if this node was removed from the etcd cluster. The agent must enforce this itself, because etcd still
    /// accepts the certificate of a removed node.
    private func verifyMembership(at host: String, by deadline: Moment) async throws(RequestFailure) {
        guard !isMembershipVerified, let membershipFile else { return }
        // Limit the time for reading the membership file. If the disk hangs, the previously read contents are used.
        let limit = time.now + min(.milliseconds(500), (deadline - time.now) / 2)
        if let stored = await offPool(by: limit, time: time, { EtcdMembership.read(membershipFile) }) {
            membership = stored
        }
        if let membership {
            let removal = DCSError(.denied, "\(EtcdMembership.removalMessage). \(EtcdMembership.removalHint)")
            if membership.isRemoved { throw .permanentlyRejected(removal) }
            var list = JSON.null
            for (path, body) in [
                ("kv/range", EtcdMembership.linearizableReadRequestBody), ("cluster/member/list", [:]),
            ] {
                let result: Result<JSON, EtcdAPIError>
                do throws(RequestFailure) {
                    result = try await post(
                        try await makeAuthenticatedRequest(to: host, path: path, body: body, by: deadline), host,
                        by: deadline)
                } catch {
                    // Report the failure as not applied, because the caller's own request has not been sent yet.
                    if case .outcomeUnknown(let failure, _) = error { throw .notApplied(failure) }
                    throw error
                }
                // If etcd returns an error, such as an expired token, skip the membership check. The caller's request
                // renews the token, and the check then runs again.
                guard case .success(let json) = result else { return }
                list = json
            }
            if membership.isAbsent(from: list) { throw .permanentlyRejected(removal) }
        }
        isMembershipVerified = true
    }

    /// Called when no etcd server gave a valid response. If some responded with an older Raft term, the etcd cluster is
    /// assumed to have been rebuilt, and its lower term is accepted from now on.
    func handleAllServersFailed() {
        isMembershipVerified = false
        hosts.scheduleRediscovery()
        if hasSeenOldTerm {
            (headerWithHighestTerm, hasSeenOldTerm, leaderChangeCount) = (nil, false, leaderChangeCount + 1)
        }
    }

    /// Builds a request with the API prefix and the token, both of which are obtained on first use.
    private func makeAuthenticatedRequest(
        to host: String, path: String, body: JSONObject, by deadline: Moment
    ) async throws(RequestFailure) -> HTTPRequest {
        if apiPrefix == nil { apiPrefix = try await detectAPIPrefix(of: host, by: deadline) }
        if authToken == nil, settings.credentials != nil { authToken = try await authenticate(host, by: deadline) }
        return makeRequest(to: host, path: path, body: body, token: authToken)
    }

    private func makeRequest(to host: String, path: String, body: JSONObject, token: String?) -> HTTPRequest {
        var request = HTTPRequest(
            .post, "\(host)\(apiPrefix ?? "/v3")/\(path)",
            headers: [("Content-Type", "application/json"), ("User-Agent", DCSFactory.userAgent)],
            body: Array(body.text().utf8))
        if let token, !token.isEmpty { request.headers.append(("Authorization", token)) }
        return request
    }

    private func post(
        _ request: HTTPRequest, _ host: String, by deadline: Moment
    ) async throws(RequestFailure) -> Result<JSON, EtcdAPIError> {
        let response: HTTPClientResponse
        do throws(HTTPFailure) { response = try await http.send(request, by: deadline) } catch {
            throw RequestFailure(Self.name, error)
        }
        let json = response.json
        if let json, response.status == 200, json["error"] == nil { return .success(json) }
        if let refusal = json.flatMap(EtcdAPIError.init) {
            if let problem = refusal.retryableFailure(host) { throw problem }
            return .failure(refusal)
        }
        let text = response.text.prefix(100).split(separator: "\n").first ?? ""
        let failure = DCSError(.unavailable, "etcd3 \(host): HTTP \(response.status) \(text)")
        // This is not an etcd response. It comes from a proxy, or from a server with another API prefix.
        guard response.status == 404 else { throw .outcomeUnknown(failure) }
        apiPrefix = nil
        throw .notApplied(failure)
    }

    private func detectAPIPrefix(of host: String, by deadline: Moment) async throws(RequestFailure) -> String {
        let response: HTTPClientResponse
        do throws(HTTPFailure) {
            response = try await http.send(HTTPRequest(.get, "\(host)/version"), by: deadline)
        } catch {
            throw .notApplied(DCSError(.unreachable, "etcd3 \(error)"))
        }
        let json = response.json
        // Use the cluster version, which is that of the oldest server. It is "not_decided" shortly after startup.
        // A new or restored cluster reports 3.0.0 until all of its servers have been reachable, although they serve
        // only the prefixes of their own version.
        let clusterVersion = json?["etcdcluster"]?.string.flatMap { $0 == "3.0.0" ? nil : $0 }
        if let text = clusterVersion ?? json?["etcdserver"]?.string, let prefix = Self.prefix(forVersion: text) {
            return prefix
        }
        throw .notApplied(
            DCSError(.unavailable, "etcd3 \(host): /version did not report a supported etcd version (3.0 or later)"))
    }

    static func prefix(forVersion text: String) -> String? {
        let numbers = text.split(separator: ".").map { Int($0.prefix { $0.isNumber }) ?? -1 }
        guard numbers.count >= 2, numbers[0] >= 3 else { return nil }
        if numbers[0] > 3 || numbers[1] >= 4 { return "/v3" }
        return numbers[1] == 3 ? "/v3beta" : "/v3alpha"
    }

    // MARK: Authentication

    /// Returns an authentication token, which is empty if the etcd cluster does not require authentication.
    private func authenticate(_ host: String, by deadline: Moment) async throws(RequestFailure) -> String {
        guard let credentials = settings.credentials else { return "" }
        do throws(RequestFailure) {
            let token = try await authenticate(host, as: credentials, by: deadline)
            if settings.credentials == credentials { formerCredentials = nil }
            return token
        } catch {
            guard case .permanentlyRejected = error, let former = formerCredentials else { throw error }
            return try await authenticate(host, as: former, by: deadline)
        }
    }

    private func authenticate(
        _ host: String, as credentials: Credentials, by deadline: Moment
    ) async throws(RequestFailure) -> String {
        let body: JSONObject = ["name": .string(credentials.username), "password": .string(credentials.password)]
        // Omit the old token, because etcd would reject it before checking the password.
        switch try await post(
            makeRequest(to: host, path: "auth/authenticate", body: body, token: nil), host, by: deadline)
        {
        case .success(let json): return json["token"]?.string ?? ""
        case .failure(let refusal) where refusal.isAuthenticationDisabled: return ""
        case .failure(let refusal): throw .permanentlyRejected(makeDCSError(from: refusal, host: host))
        }
    }

    /// Applies new credentials and certificates. Running requests continue, and the old credentials are kept until the
    /// new ones work. Returns an error message on failure.
    func reload(_ new: Etcd3Settings, by deadline: Moment) async -> String? {
        do throws(HTTPFailure) { try await http.applyTLSSettings(new.tls) } catch { return "\(error)" }
        settings.tls = new.tls
        // Refresh the etcd member list on the next request, because a reload often follows a change in etcd membership.
        hosts.scheduleRediscovery()
        guard new.credentials != settings.credentials else { return nil }
        formerCredentials = formerCredentials ?? settings.credentials
        settings.credentials = new.credentials
        guard new.credentials != nil else { return nil }
        do throws(RequestFailure) { authToken = try await authenticate(hosts.currentURL, by: deadline) } catch {
            if case .permanentlyRejected(let failure) = error { return "\(failure)" }
        }
        return formerCredentials == nil
            ? nil
            : """
            etcd3 \(hosts.currentURL): could not authenticate with the new credentials; using the previous credentials \
            until the new ones are accepted
            """
    }
}

extension EtcdAPIError {
    var isAuthenticationDisabled: Bool { message.contains("authentication is not enabled") }

    /// Returns a retryable failure if another server or a later attempt might succeed, or nil if the error is final
    /// (DCS-106).
    func retryableFailure(_ host: String) -> RequestFailure? {
        let failure = DCSError(.unavailable, "etcd3 \(host): \(message)")
        switch code {
        case EtcdCode.unavailable where message.contains("no leader"): return .notApplied(failure)
        case EtcdCode.unknown where message.contains("not a primary lessor"): return .notApplied(failure)
        case EtcdCode.failedPrecondition where !isAuthenticationDisabled: return .notApplied(failure)
        case EtcdCode.resourceExhausted where message.contains("too many requests"): return .notApplied(failure)
        case EtcdCode.unavailable, EtcdCode.deadlineExceeded, EtcdCode.unknown, 1, 10, 13:
            return .outcomeUnknown(failure)
        default: return nil
        }
    }
}
