// The client for other members' REST APIs, used by the agent and by patronictl.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// An HTTP client for the members' REST APIs. It authenticates with the configured credentials and client certificate
/// (API-206).
package final class MemberClient: PeerClient {
    private let credentials: Mutex<Credentials?>
    private let transport: HTTPTransport
    private let logger: Logger?
    private let lastWarnings = Mutex<[MemberName: Moment]>([:])
    /// A closure that returns the identity of the local member. If the closure returns nil, requests do not verify the
    /// recipient's identity.
    private let senderIdentity: @Sendable () -> PeerIdentity?
    let time: any TimeSource

    /// Creates the client. Throws if a certificate is unusable.
    package init(
        _ control: APIClientSettings, time: any TimeSource = SystemClock(), logger: Logger? = nil,
        senderIdentity: @escaping @Sendable () -> PeerIdentity? = { nil }
    ) throws(HTTPFailure) {
        self.senderIdentity = senderIdentity
        credentials = Mutex(control.credentials)
        // Reuse a connection only if it has been idle for less than two seconds, because firewalls can silently drop
        // idle connections. In effect, only frequent requests such as heartbeats reuse connections.
        transport = try HTTPTransport(
            tls: control.tls, time: time, logger: logger, idleLimit: .seconds(2))
        self.logger = logger
        self.time = time
    }

    /// Applies new credentials and certificates (CFG-082, CFG-084, CFG-085). On failure, the previous credentials and
    /// certificates stay in use.
    package func reload(_ control: APIClientSettings) async throws(HTTPFailure) {
        try await transport.applyTLSSettings(control.tls)
        credentials.withLock { $0 = control.credentials }
    }

    /// Queries the status of all members concurrently. A member without a status page within two seconds, or by the
    /// deadline, is treated as unreachable (API-153, API-204). The result is in the order of `members`.
    package func status(of members: [Member], by deadline: Moment) async -> [PeerStatus] {
        let deadline = min(deadline, time.now + .seconds(2))
        return await withTaskGroup(of: (Int, PeerResponse?).self) { group in
            for (index, member) in members.enumerated() {
                group.addTask { (index, await self.fetchPeerStatus(of: member, by: deadline)) }
            }
            var found = members.map { PeerStatus(name: $0.name, response: nil) }
            for await (index, response) in group { found[index].response = response }
            return found
        }
    }

    private func fetchPeerStatus(of member: Member, by deadline: Moment) async -> PeerResponse? {
        guard let url = member.apiURL else { return nil }
        return await statusResponse(of: member.name, at: url, by: deadline)?.json.flatMap(
            PeerResponse.init(statusPage:))
    }

    private func statusResponse(of name: MemberName, at url: String, by deadline: Moment) async -> HTTPClientResponse? {
        do throws(HTTPFailure) {
            return try await statusResponse(at: url, from: name, by: deadline)
        } catch {
            if !Task.isCancelled, recordWarning(about: name) {
                logger?.warning("could not get the status of member \"\(name)\": \(error)")
            }
            return nil
        }
    }

    /// Returns false if a warning about the member is less than five seconds old. A switchover polls many times a second.
    private func recordWarning(about name: MemberName) -> Bool {
        lastWarnings.withLock { warnings in
            warnings = warnings.filter { time.now < $0.value + .seconds(5) }
            if warnings[name] != nil { return false }
            warnings[name] = time.now
            return true
        }
    }

    /// Fetches a member's status and checks that the response comes from the expected member. The check is needed
    /// because Patroni and older agent versions do not verify the recipient of a request.
    private func statusResponse(at url: String, from name: MemberName, by deadline: Moment) async throws(HTTPFailure)
        -> HTTPClientResponse
    {
        let response = try await transport.send(makeAuthorizedRequest(.get, url), by: deadline, maximumBody: 1 << 20)
        if let mismatch = identityMismatch(in: response, expecting: name) { throw Self.wrongRecipientError(mismatch) }
        return response
    }

    private func identityMismatch(in response: HTTPClientResponse, expecting name: MemberName) -> String? {
        response.json.flatMap { senderIdentity()?.peer(named: name).mismatch(with: PeerIdentity(statusPage: $0)) }
    }

    /// Verifies that the response came from `member`. Returns a description of the mismatch, or nil if none is found.
    /// Patroni and older agent versions send no identity header, so their identity is checked with an additional status
    /// request.
    func identityMismatch(in response: HTTPClientResponse, from member: Member, by deadline: Moment) async -> String? {
        guard senderIdentity() != nil, response.header(PeerIdentity.recipientHeader) == nil else { return nil }
        let page = try? await send(.get, to: member, "patroni", by: min(deadline, time.now + .milliseconds(500)))
        return page.flatMap { identityMismatch(in: $0, expecting: member.name) }
    }

    static func wrongRecipientError(_ mismatch: String) -> HTTPFailure {
        .cannotConnect("the address belongs to \(mismatch)")
    }

    /// Sends one request to a member. `endpoint` has no leading slash, as in `restart`. If the address belongs to
    /// another member or cluster, the response has status 421.
    package func send(
        _ method: HTTPRequest.Method, to member: Member, _ endpoint: String, body: JSONObject? = nil,
        by deadline: Moment
    ) async throws(HTTPFailure) -> HTTPClientResponse {
        try await send(method, to: member, as: senderIdentity(), endpoint, body: body, by: deadline)
    }

    private func send(
        _ method: HTTPRequest.Method, to member: Member, as sender: PeerIdentity?, _ endpoint: String,
        body: JSONObject?, by deadline: Moment
    ) async throws(HTTPFailure) -> HTTPClientResponse {
        guard let url = member.apiURL.flatMap(MemberURL.init) else {
            throw .cannotConnect("member \"\(member.name)\" has no valid REST API address (api_url) in the DCS")
        }
        var request = makeAuthorizedRequest(method, url.url(path: endpoint))
        if ["heartbeat", "failsafe", "probe"].contains(endpoint) { request.isIdempotent = true }
        request.body = body.map { Array($0.text(.spaceAfterSeparators).utf8) }
        if body != nil { request.headers.append(("Content-Type", "application/json")) }
        if let sender {
            request.headers.append((PeerIdentity.recipientHeader, sender.peer(named: member.name).headerValue))
        }
        return try await transport.send(request, by: deadline)
    }

    /// Sends a `GET` request and streams the response body. The deadline applies only until the response headers
    /// arrive.
    package func stream(_ endpoint: String, from member: Member, headBy deadline: Moment) async throws(HTTPFailure)
        -> HTTPStream
    {
        guard let url = member.apiURL.flatMap(MemberURL.init) else {
            throw .cannotConnect("member \"\(member.name)\" has no valid REST API address (api_url) in the DCS")
        }
        return try await transport.stream(makeAuthorizedRequest(.get, url.url(path: endpoint)), headBy: deadline)
    }

    package func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON? {
        try? await send(.get, to: member, path, by: deadline).json
    }

    package func probe(_ probe: MemberProbe, on member: Member, by deadline: Moment) async -> MemberProbe.Result? {
        guard let response = try? await send(.post, to: member, "probe", body: probe.json, by: deadline),
            response.status == 200
        else { return nil }
        return response.json.map(MemberProbe.Result.init(json:))
    }

    /// Returns whether an agent is responding at the address of `member`. A starting agent uses this check to detect
    /// that its member name is already in use (DCS-058).
    package func isAlive(_ member: Member, by deadline: Moment) async -> Bool {
        let deadline = min(deadline, time.now + .seconds(3))
        guard let response = try? await send(.get, to: member, "liveness", by: deadline), response.status != 421 else {
            return false
        }
        return await identityMismatch(in: response, from: member, by: deadline) == nil
    }

    /// Sends a notification to the coordinator's `POST /citus`.
    package func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool {
        let response = try? await send(
            .post, to: coordinator, as: senderIdentity()?.matchingAnyCitusGroup, "citus", body: notice.json,
            by: deadline)
        return response?.status == 200
    }

    package func shutdown() async { await transport.shutdown() }

    private func makeAuthorizedRequest(_ method: HTTPRequest.Method, _ url: String) -> HTTPRequest {
        var request = HTTPRequest(method, url)
        // Extend the deadline of GET requests by up to six seconds for DNS resolution, because one lost DNS packet
        // delays the resolver by five seconds. Heartbeats and failsafe requests get no extension.
        if method == .get { request.maximumDeadlineExtensionForDNS = .seconds(6) }
        // This User-Agent header makes the member return its current status instead of a cached one. The LSN comparison
        // before a promotion needs current values.
        request.headers.append(("User-Agent", "Patroni/\(PatroniVersion.text)"))
        if let credentials = credentials.withLock({ $0 }) {
            request.addBasicAuthentication(username: credentials.username, password: credentials.password)
        }
        return request
    }
}
