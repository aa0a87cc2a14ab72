// The routes of the REST API, each with its method, path, access level and handler.

import PatroniHTTP

/// A route, which matches the first segment of the path (API-011). A new route needs an entry here and in
/// docs/rest-api.md.
struct Route: Sendable {
    enum Access: Sendable {
        case anybody
        /// Clients that pass the configured access checks, if there are any.
        case operators
        /// Like `operators`, for requests from the leader, except that `allowlist_include_members` does not apply.
        case leader
    }

    enum Answer: Sendable {
        /// Needs only the status that the HA loop has published.
        case atOnce(@Sendable (APIHandler) -> (ServerRequest) -> ServerResponse)
        /// Needs this member's current status, which might require a query to PostgreSQL.
        case status(@Sendable (APIHandler) -> (ServerRequest, StatusPicture) -> ServerResponse)
        /// Queries the DCS, PostgreSQL or the HA loop.
        case later(@Sendable (APIHandler) -> (ServerRequest) async throws(NotAnswered) -> ServerResponse)
    }

    let method: String
    let name: String
    let access: Access
    /// Whether the route is a health check. HEAD and OPTIONS then return the same status as GET.
    let isCheck: Bool
    let answer: Answer

    private init(_ method: String, _ name: String, _ access: Access, isCheck: Bool = false, _ answer: Answer) {
        self.method = method
        self.name = name
        self.access = access
        self.isCheck = isCheck
        self.answer = answer
    }

    static let table: [Route] = [
        Route("GET", "liveness", .anybody, isCheck: true, .atOnce(APIHandler.liveness)),
        Route("GET", "readiness", .anybody, isCheck: true, .status(APIHandler.readiness)),
        Route("GET", "patroni", .anybody, .status(APIHandler.statusPage)),
        Route("GET", "metrics", .anybody, .later(APIHandler.metrics)),
        Route("GET", "cluster", .anybody, .later(APIHandler.clusterPage)),
        Route("GET", "history", .anybody, .later(APIHandler.history)),
        Route("GET", "config", .anybody, .later(APIHandler.configuration)),
        Route("GET", "failsafe", .anybody, .later(APIHandler.failsafeMembers)),

        Route("PATCH", "config", .operators, .later(APIHandler.patchConfiguration)),
        Route("PUT", "config", .operators, .later(APIHandler.putConfiguration)),
        Route("POST", "reload", .operators, .later(APIHandler.reload)),
        Route("POST", "restart", .operators, .later(APIHandler.restart)),
        Route("DELETE", "restart", .operators, .later(APIHandler.deleteRestart)),
        Route("POST", "reinitialize", .operators, .later(APIHandler.reinitialize)),
        Route("POST", "switchover", .operators, .later(APIHandler.switchover)),
        Route("DELETE", "switchover", .operators, .later(APIHandler.deleteSwitchover)),
        Route("POST", "failover", .operators, .later(APIHandler.failover)),
        // This route exists only for tests on Windows, which has no signals (API-178).
        Route("POST", "sigterm", .operators, .later(APIHandler.sigterm)),
        Route("POST", "failsafe", .leader, .later(APIHandler.failsafe)),
        // Only the leader of a Citus coordinator acts on these (API-182). `/mpp` requires no authentication, as in
        // Patroni (API-024).
        Route("POST", "citus", .operators, .later(APIHandler.citus)),
        Route("POST", "mpp", .anybody, .later(APIHandler.citus)),

        // The following routes do not exist in Patroni.
        Route("GET", "why", .anybody, .later(APIHandler.why)),
        Route("GET", "dashboard", .anybody, .later(APIHandler.showDashboard)),
        // PostgreSQL is probed at most every few seconds, regardless of the number of clients.
        Route("GET", "writes", .anybody, isCheck: true, .later(APIHandler.tryWriting)),
        // This route is protected because the local configuration can contain confidential settings.
        Route("GET", "setting", .operators, .later(APIHandler.explainSetting)),
        // This route is protected because it reveals the names of databases and tables.
        Route("GET", "lost", .operators, .later(APIHandler.lostPage)),
        Route("GET", "heartbeat", .anybody, .later(APIHandler.heardLeader)),
        Route("POST", "heartbeat", .leader, .later(APIHandler.heartbeat)),
        // Checks whether this member can be upgraded to a new major version of PostgreSQL.
        Route("POST", "upgrade", .operators, .later(APIHandler.examineUpgrade)),
        // Starts a failover drill, in which the leader stops responding and the other members have to detect that.
        Route("POST", "drill", .operators, .later(APIHandler.drill)),
    ]

    /// The fallback route. Every other path is treated as a health check.
    private static let check = Route("GET", "", .anybody, isCheck: true, .status(APIHandler.healthCheck))

    private static let byMethod = Dictionary(grouping: table, by: \.method).mapValues { routes in
        Dictionary(routes.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Returns whether a response to this method consists of only the status.
    static func wantsStatusOnly(_ method: String) -> Bool { method == "HEAD" || method == "OPTIONS" }

    /// Returns the matching route, or nil if there is none.
    static func find(_ method: String, _ path: String) -> Route? {
        let slash = UInt8(ascii: "/")
        let name = String(Substring(path.utf8.drop { $0 == slash }.prefix { $0 != slash }))
        if wantsStatusOnly(method) {
            guard let route = byMethod["GET"]?[name], route.isCheck else { return check }
            return route
        }
        return byMethod[method]?[name] ?? (method == "GET" ? check : nil)
    }
}
