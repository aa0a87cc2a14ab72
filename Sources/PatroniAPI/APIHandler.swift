// Takes requests: finds the route, checks who asks, and lets the route answer.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// What all answers are made of. Routes.swift says which method answers what.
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

    /// Answers from memory while that is fresh; nil when something has to be asked first.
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
                // Patroni closes the connection without an answer here (API-021); a status tells the client why.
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

    /// This member's status, for which PostgreSQL is asked. Leadership depends on the lease, not on PostgreSQL's answer, so
    /// checks for the leader wait only half a second for a server that hangs: enough for a new connection on a busy machine,
    /// and less than probes wait.
    func picture(for request: ServerRequest) async -> StatusPicture {
        let patience: Duration = HealthCheck.asksWhoLeads(request.path) ? .milliseconds(500) : .milliseconds(2500)
        // Members compare WAL positions before a promotion: the answer must include everything confirmed up to now.
        let since = request.isFromMember ? time.now : time.now - FreshStatus.lifetime
        return await fresh.picture(since: since, patience: patience)
    }

    /// Operators have to show who they are.
    var knowsClients: Bool { access.withLock { $0.knowsClients } }

    func readCluster() async throws(NotAnswered) -> Cluster {
        do throws(StoreFailure) { return try await backend.readCluster() } catch { throw .store(error) }
    }

    /// The cluster's settings; those last in force when its configuration can't be used.
    func settings(of cluster: Cluster) -> ClusterSettings {
        cluster.configuration.flatMap { try? DynamicSettings($0.values).settings } ?? status.current.settings
    }
}

/// Why a request is not carried out: it makes no sense, or the store doesn't answer.
enum NotAnswered: Error {
    case page(Int)
    case store(StoreFailure)
}

extension ServerRequest {
    /// Members, Patroni's too, identify themselves by this header, and get an answer that is not from memory.
    fileprivate var isFromMember: Bool { header("user-agent")?.hasPrefix("Patroni/") == true }

    /// The answer without its body when the request wants the status alone.
    fileprivate func cut(_ response: ServerResponse) -> ServerResponse {
        Route.wantsStatusOnly(method) ? .bareStatus(response.status) : response
    }
}
