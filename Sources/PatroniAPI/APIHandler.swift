// Dispatches REST API requests: finds the route, authorizes the client, and calls the route's handler.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The state that all route handlers share. Routes.swift maps each request to a method.
final class APIHandler: RequestHandler {
    let status: StatusHolder
    let backend: any APIBackend
    let time: any TimeSource
    let log: Logger
    let writes: WriteReports
    let dashboard: Dashboard
    private let fresh: FreshStatus
    private let access: Mutex<AccessControl>

    init(
        status: StatusHolder, backend: any APIBackend, settings: RestAPISettings, log: Logger, time: any TimeSource
    ) {
        self.status = status
        self.backend = backend
        self.log = log
        self.time = time
        fresh = FreshStatus(status, backend, time: time)
        writes = WriteReports(backend, time: time)
        dashboard = Dashboard(status, fresh, writes, backend, time: time)
        access = Mutex(AccessControl(settings, time: time))
    }

    func use(_ settings: RestAPISettings) {
        let new = AccessControl(settings, time: time)
        access.withLock { $0 = new }
    }

    /// Responds from memory if the cached status is recent enough. Returns nil if the request needs asynchronous work.
    func answer(_ request: ServerRequest) -> ServerResponse? {
        guard let route = Route.find(request.method, request.path) else {
            return .errorPage(501, message: "Unsupported method ('\(request.method)')")
        }
        guard route.access == .anybody, request.header(PeerIdentity.header) == nil else { return nil }
        switch route.answer {
        case .atOnce(let answer): return request.cut(answer(self)(request))
        case .status(let answer):
            guard !request.isFromMember, let picture = fresh.atOnce(at: time.now) else { return nil }
            return request.cut(answer(self)(request, picture))
        case .later: return nil
        }
    }

    /// A request that names another member or cluster as its recipient has no effect.
    func respond(_ request: ServerRequest) async -> ServerResponse {
        guard let recipient = request.header(PeerIdentity.header) else { return await route(request) }
        if let mismatch = PeerIdentity(headerValue: recipient).mismatch(with: status.current.identity) {
            return .text(421, "the address belongs to \(mismatch)")
        }
        var response = await route(request)
        response.headers.append((PeerIdentity.header, "confirmed"))
        return response
    }

    private func route(_ request: ServerRequest) async -> ServerResponse {
        guard let route = Route.find(request.method, request.path) else { return .errorPage(501) }
        do throws(NotAnswered) { return request.cut(try await answer(route, request)) } catch {
            switch error {
            case .page(let status): return request.cut(.errorPage(status))
            case .store(let failure):
                // Patroni closes the connection without a response here (API-021). An error status is more useful to
                // the client.
                log.warning("REST API: \(request.method) \(request.path) failed: \(failure)")
                return request.cut(.text(503, "the distributed configuration store can't be reached: \(failure)"))
            }
        }
    }

    private func answer(_ route: Route, _ request: ServerRequest) async throws(NotAnswered) -> ServerResponse {
        if let refusal = await refusal(request, route.access) { return refusal }
        switch route.answer {
        case .atOnce(let answer): return answer(self)(request)
        case .status(let answer): return answer(self)(request, await picture(for: request))
        case .later(let answer): return try await answer(self)(request)
        }
    }

    private func refusal(_ request: ServerRequest, _ who: Route.Access) async -> ServerResponse? {
        if who == .anybody { return nil }
        let access = access.withLock { $0 }
        let picture = status.current
        return await access.refusal(
            request, members: (picture.cluster?.members ?? []) + picture.neighbours, countsMembers: who == .operators)
    }

    /// Returns this member's status, querying PostgreSQL if necessary. Leadership depends on the lease and not on
    /// PostgreSQL, so leader checks wait only half a second for a hanging server. That is enough for a new connection
    /// on a busy host, and shorter than the timeout of health probes.
    func picture(for request: ServerRequest) async -> StatusPicture {
        let patience: Duration = HealthCheck.asksWhoLeads(request.path) ? .milliseconds(500) : .milliseconds(2500)
        // Members compare LSNs before a promotion, so the response must include all WAL acknowledged so far.
        let since = request.isFromMember ? time.now : time.now - FreshStatus.lifetime
        return await fresh.picture(since: since, patience: patience)
    }

    /// Whether administrative requests require a password or a client certificate.
    var knowsClients: Bool { access.withLock { $0.knowsClients } }

    func readCluster() async throws(NotAnswered) -> Cluster {
        do throws(StoreFailure) { return try await backend.readCluster() } catch { throw .store(error) }
    }

    /// Returns the settings of `cluster`, or the ones currently in effect if its dynamic configuration is unusable.
    func settings(of cluster: Cluster) -> ClusterSettings {
        cluster.configuration.flatMap { try? DynamicSettings($0.values).settings } ?? status.current.settings
    }
}

/// The reason why a request failed: an HTTP error, or an unreachable DCS.
enum NotAnswered: Error {
    case page(Int)
    case store(StoreFailure)
}

extension ServerRequest {
    /// Whether the request comes from a member, including one that runs Patroni. Such requests never receive a cached
    /// status.
    fileprivate var isFromMember: Bool { header("user-agent")?.hasPrefix("Patroni/") == true }

    /// Reduces the response to its status if the request method requires no body.
    fileprivate func cut(_ response: ServerResponse) -> ServerResponse {
        Route.wantsStatusOnly(method) ? .bareStatus(response.status) : response
    }
}
