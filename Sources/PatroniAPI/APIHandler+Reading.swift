// Handles the read-only REST API requests: health checks and the status of the member and the cluster.

import Logging
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPooler
import PatroniPorts
import PatroniSupport

extension APIHandler {
    // MARK: Member status

    /// Reports only whether the HA loop is running. PostgreSQL is not queried.
    func liveness(_ request: ServerRequest) -> ServerResponse {
        .bareStatus(HealthCheck(publishedStatus.current, now: time.now).isLoopAlive ? 200 : 503)
    }

    func readiness(_ request: ServerRequest, _ rendered: RenderedStatus) -> ServerResponse {
        guard let reason = HealthCheck(rendered.snapshot, now: time.now).notReadyReason(request.query) else {
            return .bareStatus(200)
        }
        log.debug("Readiness check failure: \(reason)")
        return .bareStatus(503)
    }

    func healthCheck(_ request: ServerRequest, _ rendered: RenderedStatus) -> ServerResponse {
        let now = time.now
        let status = HealthCheck(rendered.snapshot, now: now).passes(request.path, request.query) ? 200 : 503
        if Route.isStatusOnly(request.method) { return .bareStatus(status) }
        return .page(status, "application/json", rendered.body(.status, at: now))
    }

    /// Responds as to `GET /leader` as soon as the member no longer matches the parameter `leader`, or after a second. It
    /// responds immediately during a promotion, whose end PostgreSQL reports before the HA loop does.
    func waitForLeaderChange(_ request: ServerRequest) async -> ServerResponse {
        let wasLeader = request.queryValue("leader") == "true"
        await publishedStatus.wait(by: time.now + .seconds(1), time: time) { snapshot in
            let isLeader = snapshot.isLeader(at: time.now)
            return wasLeader ? !isLeader || snapshot.state != .running : isLeader
        }
        return healthCheck(request, await renderedStatus(for: request))
    }

    func statusPage(_ request: ServerRequest, _ rendered: RenderedStatus) -> ServerResponse {
        .page(200, "application/json", rendered.body(.status, at: time.now))
    }

    /// Handles `GET /metrics`. On a primary, it first runs a read-only probe for the `patroni_writes_blocked` metric.
    func metrics(_ request: ServerRequest) async -> ServerResponse {
        let rendered = await liveStatus.periodicStatus(timeout: .milliseconds(2500))
        let isPrimary = ServerSummary(rendered.snapshot, now: time.now).role == .primary
        // Every member could assess the cluster, but one is enough.
        let assessesCluster = rendered.snapshot.isLeader(at: time.now) || rendered.snapshot.cluster?.leader == nil
        async let problems = assessesCluster ? problemMonitor.problems(within: .milliseconds(500)) : nil
        async let health = checks.health(.periodic)
        let report = isPrimary ? await checks.readOnlyWriteReport() : nil
        let maintenance = await EtcdReport.readMetrics(scope: rendered.snapshot.scope)
        let backup = Metrics.text(await backups?.report(), of: rendered.snapshot)
        let virtualIP = Metrics.text(
            await VirtualIPReport.read(rendered.snapshot.virtualIP, time: time), of: rendered.snapshot)
        let pooler = Metrics.text(await checks.poolerHealth(.periodic), of: rendered.snapshot)
        let findings = await Metrics.text(problems: problems ?? [], health: health, of: rendered.snapshot)
        return .page(
            200, "text/plain",
            rendered.body(.metrics, at: time.now, writes: report) + maintenance
                + (backup + virtualIP + pooler + findings).utf8)
    }

    func whyPage(_ request: ServerRequest) async -> ServerResponse {
        if request.valuelessQueryParameters.contains("handover") { return .json(200, .object(await handoverPage.json)) }
        var page = await makeWhyPage(request.freshness ?? .periodic)
        page.includesLeaderChanges = request.valuelessQueryParameters.contains("leader_changes")
        guard request.prefersPlainText else { return .json(200, .object(page.json)) }
        return .page(200, "text/plain; charset=utf-8", Array(page.text(zone: LocalTimeZone.offset).utf8))
    }

    /// See ``HandoverCheck/endpoint``.
    private var handoverPage: WhyPage {
        get async {
            var health = MemberHealth()
            health.problems = await checks.poolerHealth(.periodic)?.problems ?? []
            return await WhyPage(
                of: publishedStatus.current, backend: backend, backups: nil, health: health, time: time)
        }
    }

    private func makeWhyPage(_ freshness: Freshness) async -> WhyPage {
        let health = await checks.health(freshness)
        var page = await WhyPage(
            of: publishedStatus.current, backend: backend, backups: backups, health: health, time: time)
        page.absentMembers = await problemMonitor.updateMissingMembers()
        return page
    }

    func problemsPage(_ request: ServerRequest) async -> ServerResponse {
        let kind: WriteProbeKind = publishedStatus.current.isLeader(at: time.now) ? .readOnlyCheck : .commit
        return .json(200, ["problems": .array(await problemMonitor.problems(probing: kind).map(\.json))])
    }

    func reportPage(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let reportCollector else { throw .errorPage(501) }
        let status = StatusPage.json(await renderedStatus(for: request).snapshot, now: time.now)
        let pages: JSONObject = ["status.json": .object(status), "why.json": .object(await makeWhyPage(.current).json)]
        return .json(200, ["files": .object(await reportCollector.files(including: pages))])
    }

    func probeWrites(_ request: ServerRequest) async -> ServerResponse {
        guard let report = await checks.writeReport(request.freshness ?? .current) else {
            return .json(503, ["writes": "not_primary", "at": .string(time.wallTime.iso8601())])
        }
        return .json(report.outcome == .written ? 200 : 503, .object(report.json))
    }

    func sourcePage(_ request: ServerRequest) async -> ServerResponse {
        guard let report = await backend.checkSource() else {
            return .text(503, "this member is not running as a standby leader")
        }
        return .json(200, report.json)
    }

    func reachableLeaderPage(_ request: ServerRequest) async -> ServerResponse {
        .json(200, ["hears": JSON(await backend.reachableLeader()?.text)])
    }

    /// `GET /setting?name=work_mem`: a setting's value and where it comes from.
    func explainSetting(_ request: ServerRequest) async -> ServerResponse {
        guard let name = request.queryValue("name"), !name.isEmpty else {
            return .text(400, "missing query parameter \"name\" (example: /setting?name=work_mem)")
        }
        if let found = await backend.explain(name) { return .json(200, .object(found.json)) }
        let meant =
            SettingExplanation.mostSimilarKnownName(to: name).map { ". HINT: Perhaps you meant \"\($0)\"." } ?? ""
        return .text(404, "unrecognized setting \"\(name)\"\(meant)")
    }

    // MARK: Cluster status

    func showDashboard(_ request: ServerRequest) async -> ServerResponse {
        request.path.hasSuffix("/events") ? .eventStream(await dashboard.events()) : Dashboard.page
    }

    func clusterPage(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let cluster = try await readCluster()
        let page = ClusterOverview(cluster: cluster, settings: settings(of: cluster))
        return .json(200, .object(page.json(scope: publishedStatus.current.scope)))
    }

    func timelineHistoryPage(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        .json(200, try await currentOrCachedCluster().history?.json ?? [])
    }

    func dynamicConfigurationPage(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let stored = try await currentOrCachedCluster().configuration else { throw .errorPage(502) }
        let isAuthorized = await accessDeniedResponse(request, .authorizedClients) == nil
        return .json(200, .object(isAuthorized ? stored.values : HarmlessSettings.masking(stored.values)))
    }

    func failsafeMembers(_ request: ServerRequest) throws(APIError) -> ServerResponse {
        guard let members = publishedStatus.current.failsafeMembers else { throw .errorPage(502) }
        return .json(200, .object(FailsafeMap.json(members)))
    }

    /// Returns the current cluster state, or the last one read if the DCS is unreachable (API-062, API-063).
    private func currentOrCachedCluster() async throws(APIError) -> Cluster {
        do throws(APIError) { return try await readCluster() } catch {
            if let last = publishedStatus.current.cluster { return last }
            throw error
        }
    }
}

extension ServerRequest {
    /// Whether the request has the `text` parameter or accepts plain text.
    fileprivate var prefersPlainText: Bool {
        query.contains { $0.name == "text" } || valuelessQueryParameters.contains("text")
            || header("accept")?.hasPrefix("text/plain") == true
    }
}
