// The routes of the REST API, each with its method, path, access level and handler.

import PatroniHTTP

/// A REST API route. Requests are matched by method and by the first segment of the path (API-011). When you add a
/// route to `table`, also document it in docs/rest-api.md.
struct Route: Sendable {
    enum Access: Sendable {
        case anybody
        /// Only clients that pass the configured allowlist, client certificate and password checks are admitted.
        case authorizedClients
        /// The access level for requests that the leader sends to other members. It has the same checks as
        /// `authorizedClients`, except that `allowlist_include_members` does not apply.
        case requestsFromLeader
    }

    enum Handler: Sendable {
        /// A handler that responds without I/O, from the status that the HA loop has published.
        case immediate(@Sendable (APIHandler) -> (ServerRequest) -> ServerResponse)
        /// A handler that needs this member's current status, which might require a query to PostgreSQL.
        case needsLiveStatus(@Sendable (APIHandler) -> (ServerRequest, RenderedStatus) -> ServerResponse)
        /// A handler that has to wait for the DCS, PostgreSQL or the HA loop.
        case asynchronous(@Sendable (APIHandler) -> (ServerRequest) async throws(APIError) -> ServerResponse)
    }

    let method: String
    let firstPathSegment: String
    let access: Access
    /// Whether the route is a health check. For a health check, HEAD and OPTIONS return the same status as GET.
    let isHealthCheck: Bool
    let handler: Handler

    private init(
        _ method: String, _ firstPathSegment: String, _ access: Access, isHealthCheck: Bool = false, _ handler: Handler
    ) {
        self.method = method
        self.firstPathSegment = firstPathSegment
        self.access = access
        self.isHealthCheck = isHealthCheck
        self.handler = handler
    }

    static let table: [Route] = [
        Route("GET", "liveness", .anybody, isHealthCheck: true, .immediate(APIHandler.liveness)),
        Route("GET", "readiness", .anybody, isHealthCheck: true, .needsLiveStatus(APIHandler.readiness)),
        Route("GET", "patroni", .anybody, .needsLiveStatus(APIHandler.statusPage)),
        Route("GET", "metrics", .anybody, .asynchronous(APIHandler.metrics)),
        Route("GET", "cluster", .anybody, .asynchronous(APIHandler.clusterPage)),
        Route("GET", "history", .anybody, .asynchronous(APIHandler.timelineHistoryPage)),
        Route("GET", "config", .anybody, .asynchronous(APIHandler.dynamicConfigurationPage)),
        Route("GET", "failsafe", .anybody, .asynchronous(APIHandler.failsafeMembers)),

        Route("PATCH", "config", .authorizedClients, .asynchronous(APIHandler.patchConfiguration)),
        Route("PUT", "config", .authorizedClients, .asynchronous(APIHandler.putConfiguration)),
        Route("POST", "reload", .authorizedClients, .asynchronous(APIHandler.reload)),
        Route("POST", "restart", .authorizedClients, .asynchronous(APIHandler.restart)),
        Route("DELETE", "restart", .authorizedClients, .asynchronous(APIHandler.deleteRestart)),
        Route("POST", "reinitialize", .authorizedClients, .asynchronous(APIHandler.reinitialize)),
        Route("POST", "switchover", .authorizedClients, .asynchronous(APIHandler.switchover)),
        Route("DELETE", "switchover", .authorizedClients, .asynchronous(APIHandler.deleteSwitchover)),
        Route("POST", "failover", .authorizedClients, .asynchronous(APIHandler.failover)),
        // This route exists only for tests on Windows, which has no signals (API-178).
        Route("POST", "sigterm", .authorizedClients, .asynchronous(APIHandler.handleSigtermRequest)),
        Route("POST", "failsafe", .requestsFromLeader, .asynchronous(APIHandler.handleFailsafeRequest)),
        // The Citus routes. Only the leader of the coordinator group acts on these requests (API-182).
        Route("POST", "citus", .authorizedClients, .asynchronous(APIHandler.handleCitusWorkerNotification)),
        Route("POST", "mpp", .authorizedClients, .asynchronous(APIHandler.handleCitusWorkerNotification)),

        // The following routes do not exist in Patroni.
        Route("GET", "why", .anybody, .asynchronous(APIHandler.whyPage)),
        // Patroni and earlier releases take this path for `/leader`.
        Route("GET", "leader-change", .anybody, .asynchronous(APIHandler.waitForLeaderChange)),
        Route("GET", "problems", .anybody, .asynchronous(APIHandler.problemsPage)),
        // This route is protected because it returns logs and the local configuration.
        Route("GET", "report", .authorizedClients, .asynchronous(APIHandler.reportPage)),
        Route("GET", "dashboard", .anybody, .asynchronous(APIHandler.showDashboard)),
        // Reports whether PostgreSQL accepts writes. PostgreSQL is probed at most every few seconds, regardless of the
        // number of clients.
        Route("GET", "writes", .anybody, isHealthCheck: true, .asynchronous(APIHandler.probeWrites)),
        // This route is protected because the local configuration can contain confidential settings.
        Route("GET", "setting", .authorizedClients, .asynchronous(APIHandler.explainSetting)),
        // This route is protected because it reveals the names of databases and tables.
        Route("GET", "lost", .authorizedClients, .asynchronous(APIHandler.lostTransactionsPage)),
        // This route is protected because every request opens connections to the other site.
        Route("GET", "source", .authorizedClients, .asynchronous(APIHandler.sourcePage)),
        Route("GET", "heartbeat", .anybody, .asynchronous(APIHandler.reachableLeaderPage)),
        Route("POST", "heartbeat", .requestsFromLeader, .asynchronous(APIHandler.handleHeartbeatRequest)),
        Route("POST", "probe", .requestsFromLeader, .asynchronous(APIHandler.handleProbeRequest)),
        // Checks whether this member can be upgraded to a new major version of PostgreSQL.
        Route("POST", "upgrade", .authorizedClients, .asynchronous(APIHandler.checkUpgrade)),
        // Checks whether this member is ready for a restore, or lists or deletes the data that restores have replaced.
        Route("POST", "restore", .authorizedClients, .asynchronous(APIHandler.handleRestoreRequest)),
        // Tests the backups by recovering one into a scratch directory.
        Route("POST", "verify", .authorizedClients, .asynchronous(APIHandler.startVerification)),
        Route("GET", "verify", .authorizedClients, .asynchronous(APIHandler.verificationPage)),
        Route("DELETE", "verify", .authorizedClients, .asynchronous(APIHandler.deleteRestoredCopy)),
        Route("GET", "backup", .authorizedClients, .asynchronous(APIHandler.backupOperation)),
        Route("POST", "backup", .authorizedClients, .asynchronous(APIHandler.backupOperation)),
        // Starts a failover drill: the leader deliberately stops responding, to test that the other members detect its
        // failure.
        Route("POST", "drill", .authorizedClients, .asynchronous(APIHandler.startFailoverDrill)),
        Route("POST", "restart-lock", .authorizedClients, .asynchronous(APIHandler.acquireRestartLock)),
        Route("DELETE", "restart-lock", .authorizedClients, .asynchronous(APIHandler.releaseRestartLock)),
    ]

    /// The fallback route. Every other path is treated as a health check.
    private static let healthCheckFallback = Route(
        "GET", "", .anybody, isHealthCheck: true, .needsLiveStatus(APIHandler.healthCheck))

    private static let routesByMethodAndPathSegment = Dictionary(grouping: table, by: \.method).mapValues { routes in
        Dictionary(routes.map { ($0.firstPathSegment, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Returns whether responses to this HTTP method have only a status line, which is true for HEAD and OPTIONS.
    static func isStatusOnly(_ method: String) -> Bool { method == "HEAD" || method == "OPTIONS" }

    /// Returns the matching route, or nil if there is none.
    static func find(_ method: String, _ path: String) -> Route? {
        let slash = UInt8(ascii: "/")
        let name = String(Substring(path.utf8.drop { $0 == slash }.prefix { $0 != slash }))
        if isStatusOnly(method) {
            guard let route = routesByMethodAndPathSegment["GET"]?[name], route.isHealthCheck else {
                return healthCheckFallback
            }
            return route
        }
        return routesByMethodAndPathSegment[method]?[name] ?? (method == "GET" ? healthCheckFallback : nil)
    }
}
