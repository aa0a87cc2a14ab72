// All requests that this API answers, an entry each: method, path, who may ask, and what answers.

import PatroniHTTP

/// A path is matched by its first segment (API-011). A new route needs an entry here and a place in docs/rest-api.md.
struct Route: Sendable {
    enum Access: Sendable {
        case anybody
        /// Clients with the credentials, as far as any are configured.
        case operators
        /// The same for the leader, which asks as a member: an allowlist of members doesn't apply.
        case leader
    }

    enum Answer: Sendable {
        /// Needs only what the loop has published.
        case atOnce(@Sendable (APIHandler) -> (ServerRequest) -> ServerResponse)
        /// Needs this member's status, for which PostgreSQL may have to be asked first.
        case status(@Sendable (APIHandler) -> (ServerRequest, StatusPicture) -> ServerResponse)
        /// Asks the store, PostgreSQL or the loop.
        case later(@Sendable (APIHandler) -> (ServerRequest) async throws(NotAnswered) -> ServerResponse)
    }

    let method: String
    let name: String
    let access: Access
    /// The status says it all: HEAD and OPTIONS get the same one as GET.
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
        // Only for tests on Windows, where there are no signals (API-178).
        Route("POST", "sigterm", .operators, .later(APIHandler.sigterm)),
        Route("POST", "failsafe", .leader, .later(APIHandler.failsafe)),
        // Only the leader of a Citus coordinator acts on these (API-182). `/mpp` needs no login, as in Patroni (API-024).
        Route("POST", "citus", .operators, .later(APIHandler.citus)),
        Route("POST", "mpp", .anybody, .later(APIHandler.citus)),

        // Patroni has none of the following.
        Route("GET", "why", .anybody, .later(APIHandler.why)),
        Route("GET", "dashboard", .anybody, .later(APIHandler.showDashboard)),
        // PostgreSQL is asked at most every few seconds, however many clients ask.
        Route("GET", "writes", .anybody, isCheck: true, .later(APIHandler.tryWriting)),
        // Only for operators, because the member's own file may hold confidential settings.
        Route("GET", "setting", .operators, .later(APIHandler.explainSetting)),
        // Only for operators, because it names databases and tables.
        Route("GET", "lost", .operators, .later(APIHandler.lostPage)),
        Route("GET", "heartbeat", .anybody, .later(APIHandler.heardLeader)),
        Route("POST", "heartbeat", .leader, .later(APIHandler.heartbeat)),
        // Looks whether this member can go to a new major version of PostgreSQL.
        Route("POST", "upgrade", .operators, .later(APIHandler.examineUpgrade)),
        // A failover drill: the leader falls silent, and the other members have to detect it.
        Route("POST", "drill", .operators, .later(APIHandler.drill)),
    ]

    /// Every other name is a health check.
    private static let check = Route("GET", "", .anybody, isCheck: true, .status(APIHandler.healthCheck))

    private static let byMethod = Dictionary(grouping: table, by: \.method).mapValues { routes in
        Dictionary(routes.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Whether a request wants the status alone, and no body.
    static func wantsStatusOnly(_ method: String) -> Bool { method == "HEAD" || method == "OPTIONS" }

    /// Nil: no route matches.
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
