// The routes of the REST API, each with its method, path, access level and handler.

import PatroniHTTP

/// A route, which matches the first segment of the path (API-011). A new route needs an entry here and in
/// docs/rest-api.md.
struct Route: Sendable {
    enum Access: Sendable {
        case anybody
        /// Clients that pass the configured access checks, if there are any.
        case operators
        /// For requests that the leader sends to other members. The checks are the same as for `operators`, except that
        /// `allowlist_include_members` does not apply.
        case leader
    }

    enum Handler: Sendable {
        /// Needs only the status that the HA loop has published.
        case immediate(@Sendable (APIHandler) -> (ServerRequest) -> ServerResponse)
        /// Needs this member's current status, which might require a query to PostgreSQL.
        case status(@Sendable (APIHandler) -> (ServerRequest, RenderedStatus) -> ServerResponse)
        /// Queries the DCS, PostgreSQL or the HA loop.
        case asynchronous(@Sendable (APIHandler) -> (ServerRequest) async throws(APIError) -> ServerResponse)
    }

    let method: String
    let name: String
    let access: Access
    /// Whether the route is a health check. HEAD and OPTIONS then return the same status as GET.
    let isHealthCheck: Bool
    let handler: Handler

    private init(_ method: String, _ name: String, _ access: Access, isHealthCheck: Bool = false, _ handler: Handler) {
        self.method = method
        self.name = name
        self.access = access
        self.isHealthCheck = isHealthCheck
        self.handler = handler
    }

    static let table: [Route] = [
        Route("GET", "liveness", .anybody, isHealthCheck: true, .immediate(APIHandler.liveness)),
        Route("GET", "readiness", .anybody, isHealthCheck: true, .status(APIHandler.readiness)),
        Route("GET", "patroni", .anybody, .status(APIHandler.statusPage)),
        Route("GET", "metrics", .anybody, .asynchronous(APIHandler.metrics)),
        Route("GET", "cluster", .anybody, .asynchronous(APIHandler.clusterPage)),
        Route("GET", "history", .anybody, .asynchronous(APIHandler.history)),
        Route("GET", "config", .anybody, .asynchronous(APIHandler.configuration)),
        Route("GET", "failsafe", .anybody, .asynchronous(APIHandler.failsafeMembers)),

        Route("PATCH", "config", .operators, .asynchronous(APIHandler.patchConfiguration)),
        Route("PUT", "config", .operators, .asynchronous(APIHandler.putConfiguration)),
        Route("POST", "reload", .operators, .asynchronous(APIHandler.reload)),
        Route("POST", "restart", .operators, .asynchronous(APIHandler.restart)),
        Route("DELETE", "restart", .operators, .asynchronous(APIHandler.deleteRestart)),
        Route("POST", "reinitialize", .operators, .asynchronous(APIHandler.reinitialize)),
        Route("POST", "switchover", .operators, .asynchronous(APIHandler.switchover)),
        Route("DELETE", "switchover", .operators, .asynchronous(APIHandler.deleteSwitchover)),
        Route("POST", "failover", .operators, .asynchronous(APIHandler.failover)),
        // This route exists only for tests on Windows, which has no signals (API-178).
        Route("POST", "sigterm", .operators, .asynchronous(APIHandler.sigterm)),
        Route("POST", "failsafe", .leader, .asynchronous(APIHandler.failsafe)),
        // The Citus routes. Only the leader of the coordinator group acts on these requests (API-182). `/mpp` requires
        // no authentication, as in Patroni (API-024).
        Route("POST", "citus", .operators, .asynchronous(APIHandler.citus)),
        Route("POST", "mpp", .anybody, .asynchronous(APIHandler.citus)),

        // The following routes do not exist in Patroni.
        Route("GET", "why", .anybody, .asynchronous(APIHandler.why)),
        Route("GET", "dashboard", .anybody, .asynchronous(APIHandler.showDashboard)),
        // Reports whether PostgreSQL accepts writes. PostgreSQL is probed at most every few seconds, regardless of the
        // number of clients.
        Route("GET", "writes", .anybody, isHealthCheck: true, .asynchronous(APIHandler.probeWrites)),
        // This route is protected because the local configuration can contain confidential settings.
        Route("GET", "setting", .operators, .asynchronous(APIHandler.explainSetting)),
        // This route is protected because it reveals the names of databases and tables.
        Route("GET", "lost", .operators, .asynchronous(APIHandler.lostPage)),
        Route("GET", "heartbeat", .anybody, .asynchronous(APIHandler.heartbeatLeader)),
        Route("POST", "heartbeat", .leader, .asynchronous(APIHandler.heartbeat)),
        // Checks whether this member can be upgraded to a new major version of PostgreSQL.
        Route("POST", "upgrade", .operators, .asynchronous(APIHandler.checkUpgrade)),
        // Starts a failover drill, in which the leader stops responding and the other members have to detect that.
        Route("POST", "drill", .operators, .asynchronous(APIHandler.drill)),
    ]

    /// The fallback route. Every other path is treated as a health check.
    private static let fallback = Route("GET", "", .anybody, isHealthCheck: true, .status(APIHandler.healthCheck))

    private static let byMethod = Dictionary(grouping: table, by: \.method).mapValues { routes in
        Dictionary(routes.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Returns whether a response to this method consists of only the status.
    static func isStatusOnly(_ method: String) -> Bool { method == "HEAD" || method == "OPTIONS" }

    /// Returns the matching route, or nil if there is none.
    static func find(_ method: String, _ path: String) -> Route? {
        let slash = UInt8(ascii: "/")
        let name = String(Substring(path.utf8.drop { $0 == slash }.prefix { $0 != slash }))
        if isStatusOnly(method) {
            guard let route = byMethod["GET"]?[name], route.isHealthCheck else { return fallback }
            return route
        }
        return byMethod[method]?[name] ?? (method == "GET" ? fallback : nil)
    }
}
