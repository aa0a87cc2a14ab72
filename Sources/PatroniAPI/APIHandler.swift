// Dispatches REST API requests: finds the route, authorizes the client, and calls the route's handler.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The state that all route handlers share. Routes.swift maps each request to a method.
final class APIHandler: RequestHandler {
    let publishedStatus: StatusHolder
    let backend: any APIBackend
    let backups: (any BackupControl)?
    let restoreVerifier: (any RestoreVerifying)?
    let time: any TimeSource
    let log: Logger
    let checks: LocalChecks
    let dashboard: Dashboard
    let problemMonitor: ProblemMonitor
    let reportCollector: (any MemberReportCollecting)?
    let restartLock = Mutex(RestartLock())
    let liveStatus: LiveStatusCache
    private let accessControl: Mutex<AccessControl>

    init(
        publishedStatus: StatusHolder, backend: any APIBackend, settings: RestAPISettings, log: Logger,
        time: any TimeSource, backups: (any BackupControl)? = nil, restoreVerifier: (any RestoreVerifying)? = nil,
        reportCollector: (any MemberReportCollecting)? = nil, checkDCSSpace: @escaping DCSSpaceCheck = { nil }
    ) {
        self.publishedStatus = publishedStatus
        self.backend = backend
        self.backups = backups
        self.restoreVerifier = restoreVerifier
        self.log = log
        self.time = time
        liveStatus = LiveStatusCache(publishedStatus, backend, time: time)
        checks = LocalChecks(publishedStatus, backend, time: time, checkDCSSpace: checkDCSSpace)
        problemMonitor = ProblemMonitor(publishedStatus, liveStatus, checks, backend, backups: backups, time: time)
        dashboard = Dashboard(
            publishedStatus, liveStatus, checks, problemMonitor, backend, time: time, backups: backups)
        self.reportCollector = reportCollector
        accessControl = Mutex(AccessControl(settings, time: time))
    }

    func updateAccessControl(_ settings: RestAPISettings) {
        let new = AccessControl(settings, time: time)
        accessControl.withLock { $0 = new }
    }

    /// Only protected routes read a body.
    func needsBody(of request: ServerRequest) -> Bool {
        guard let route = Route.find(request.method, request.path), route.access != .anybody else { return false }
        return accessControl.withLock { $0 }.authenticationFailure(of: request) == nil
    }

    /// Responds from memory if the cached status is recent enough. Returns nil if the request needs asynchronous work.
    func immediateResponse(to request: ServerRequest) -> ServerResponse? {
        guard let route = Route.find(request.method, request.path) else {
            return .errorPage(501, message: "Unsupported method ('\(request.method)')")
        }
        guard route.access == .anybody, request.header(PeerIdentity.recipientHeader) == nil else { return nil }
        switch route.handler {
        case .immediate(let response): return request.omittingBodyIfStatusOnly(response(self)(request))
        case .needsLiveStatus(let response):
            guard !request.isFromMember, let picture = liveStatus.cachedStatus(at: time.now) else { return nil }
            return request.omittingBodyIfStatusOnly(response(self)(request, picture))
        case .asynchronous: return nil
        }
    }

    /// Handles a request asynchronously. If the request's identity header names another member or cluster as the
    /// recipient, the request is rejected with status 421.
    func respond(_ request: ServerRequest) async -> ServerResponse {
        guard let recipient = request.header(PeerIdentity.recipientHeader) else { return await route(request) }
        if let mismatch = PeerIdentity(headerValue: recipient).mismatch(with: publishedStatus.current.identity) {
            return .text(421, "the address belongs to \(mismatch)")
        }
        var response = await route(request)
        response.headers.append((PeerIdentity.recipientHeader, "confirmed"))
        return response
    }

    private func route(_ request: ServerRequest) async -> ServerResponse {
        guard let route = Route.find(request.method, request.path) else { return .errorPage(501) }
        do throws(APIError) { return request.omittingBodyIfStatusOnly(try await dispatch(route, request)) } catch {
            switch error {
            case .errorPage(let status): return request.omittingBodyIfStatusOnly(.errorPage(status))
            case .dcs(let failure):
                // Patroni closes the connection without a response here (API-021). An error status is more useful to
                // the client.
                log.warning("REST API: \(request.method) \(request.path) failed: \(failure)")
                return request.omittingBodyIfStatusOnly(
                    .text(503, "could not access the DCS: \(failure)"))
            }
        }
    }

    private func dispatch(_ route: Route, _ request: ServerRequest) async throws(APIError) -> ServerResponse {
        if let refusal = await accessDeniedResponse(request, route.access) { return refusal }
        switch route.handler {
        case .immediate(let response): return response(self)(request)
        case .needsLiveStatus(let response): return response(self)(request, await renderedStatus(for: request))
        case .asynchronous(let response): return try await response(self)(request)
        }
    }

    func accessDeniedResponse(_ request: ServerRequest, _ requiredAccess: Route.Access) async -> ServerResponse? {
        if requiredAccess == .anybody { return nil }
        let access = accessControl.withLock { $0 }
        let picture = publishedStatus.current
        let members = (picture.cluster ?? picture.lastClusterWithLeader)?.members ?? []
        return await access.accessDeniedResponse(
            request, members: members + picture.otherCitusGroupMembers,
            countsMembers: requiredAccess == .authorizedClients)
    }

    /// Returns this member's status, querying PostgreSQL if necessary.
    ///
    /// A leader health check waits only 500 ms for PostgreSQL, because its result depends on the leader lock. That is
    /// enough to connect on a busy host, and shorter than the timeout of a health probe.
    func renderedStatus(for request: ServerRequest) async -> RenderedStatus {
        let timeout: Duration = HealthCheck.isLeaderCheck(request.path) ? .milliseconds(500) : .milliseconds(2500)
        if request.freshness == .periodic { return await liveStatus.periodicStatus(timeout: timeout) }
        // Never give another member a cached status. Members compare LSNs before a promotion, so the response must
        // include all WAL acknowledged so far.
        let since = request.isFromMember ? time.now : time.now - LiveStatusCache.lifetime
        return await liveStatus.status(since: since, timeout: timeout)
    }

    /// Whether administrative requests require a password or a client certificate.
    var authenticatesClients: Bool { accessControl.withLock { $0.authenticatesClients } }

    func readCluster() async throws(APIError) -> Cluster {
        do throws(DCSError) { return try await backend.readCluster() } catch { throw .dcs(error) }
    }

    /// Returns the settings from the dynamic configuration of `cluster`. If that configuration is missing or invalid,
    /// it returns the settings that this member is currently using.
    func settings(of cluster: Cluster) -> ClusterSettings {
        cluster.configuration.flatMap { try? DynamicSettings($0.values).settings } ?? publishedStatus.current.settings
    }
}

/// The reason why a request failed: an HTTP error, or an unreachable DCS.
enum APIError: Error {
    case errorPage(Int)
    case dcs(DCSError)
}

extension ServerRequest {
    /// Nil unless the client has specified it.
    var freshness: Freshness? { queryValue(Freshness.parameter).flatMap(Freshness.init(rawValue:)) }

    /// Whether the request comes from another cluster member, which can run Patroni or patroni-swift. Such requests
    /// never receive a cached status.
    fileprivate var isFromMember: Bool { header("user-agent")?.hasPrefix("Patroni/") == true }

    /// Returns only the response's status for a HEAD or OPTIONS request, and otherwise the whole response.
    fileprivate func omittingBodyIfStatusOnly(_ response: ServerResponse) -> ServerResponse {
        Route.isStatusOnly(method) ? .bareStatus(response.status) : response
    }
}
