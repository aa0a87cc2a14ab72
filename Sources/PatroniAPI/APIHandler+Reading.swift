// Handles the read-only REST API requests: health checks and the status of the member and the cluster.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension APIHandler {
    // MARK: Member status

    /// Reports only whether the HA loop is running. PostgreSQL is not queried.
    func liveness(_ request: ServerRequest) -> ServerResponse {
        .bareStatus(HealthCheck(status.current, now: time.now).isAlive ? 200 : 503)
    }

    func readiness(_ request: ServerRequest, _ picture: StatusPicture) -> ServerResponse {
        guard let reason = HealthCheck(picture.snapshot, now: time.now).whyNotReady(request.query) else {
            return .bareStatus(200)
        }
        log.debug("Readiness check failure: \(reason)")
        return .bareStatus(503)
    }

    func healthCheck(_ request: ServerRequest, _ picture: StatusPicture) -> ServerResponse {
        let now = time.now
        let status = HealthCheck(picture.snapshot, now: now).passes(request.path, request.query) ? 200 : 503
        if Route.wantsStatusOnly(request.method) { return .bareStatus(status) }
        return .page(status, "application/json", picture.body(.status, at: now))
    }

    func statusPage(_ request: ServerRequest, _ picture: StatusPicture) -> ServerResponse {
        .page(200, "application/json", picture.body(.status, at: time.now))
    }

    /// The metrics of a primary include whether writes are blocked, which has to be checked first.
    func metrics(_ request: ServerRequest) async -> ServerResponse {
        let picture = await picture(for: request)
        let isPrimary = ServerSummary(picture.snapshot, now: time.now).role == .primary
        let report = isPrimary ? await writes.newest(.looking) : nil
        let maintenance = await EtcdReport.readMetrics(scope: picture.snapshot.scope)
        return .page(200, "text/plain", picture.body(.metrics, at: time.now, writes: report) + maintenance)
    }

    func why(_ request: ServerRequest) async -> ServerResponse {
        let etcd = await EtcdReport.read(scope: status.current.scope, by: status.current.name, time: time)
        let page = WhyPage(snapshot: status.current, log: await backend.flightLog(), now: time.wallTime, etcd: etcd)
        guard request.wantsText else { return .json(200, .object(page.json)) }
        return .page(200, "text/plain; charset=utf-8", Array(page.text(zone: LocalTimeZone.offset).utf8))
    }

    func tryWriting(_ request: ServerRequest) async -> ServerResponse {
        guard let report = await writes.newest() else {
            return .json(503, ["writes": "not_primary", "at": .string(time.wallTime.iso8601())])
        }
        return .json(report.outcome == .written ? 200 : 503, .object(report.json))
    }

    func heardLeader(_ request: ServerRequest) async -> ServerResponse {
        .json(200, ["hears": JSON(await backend.heardLeader()?.text)])
    }

    /// `GET /setting?name=work_mem`: a setting's value and where it comes from.
    func explainSetting(_ request: ServerRequest) async -> ServerResponse {
        guard let name = request.queryValue("name"), !name.isEmpty else {
            return .text(400, "say which one: /setting?name=work_mem")
        }
        if let found = await backend.explain(name) { return .json(200, .object(found.json)) }
        let meant = SettingExplanation.nearest(to: name).map { "; is \($0) meant?" } ?? ""
        return .text(404, "there is no setting \(name)\(meant)")
    }

    // MARK: Cluster status

    func showDashboard(_ request: ServerRequest) async -> ServerResponse {
        request.path.hasSuffix("/events") ? .events(await dashboard.events()) : Dashboard.page
    }

    func clusterPage(_ request: ServerRequest) async throws(NotAnswered) -> ServerResponse {
        let cluster = try await readCluster()
        let page = ClusterPage(cluster: cluster, settings: settings(of: cluster))
        return .json(200, .object(page.json(scope: status.current.scope)))
    }

    func history(_ request: ServerRequest) async throws(NotAnswered) -> ServerResponse {
        .json(200, try await freshOrLast().history?.json ?? [])
    }

    func configuration(_ request: ServerRequest) async throws(NotAnswered) -> ServerResponse {
        guard let stored = try await freshOrLast().configuration else { throw .page(502) }
        return .json(200, .object(stored.values))
    }

    func failsafeMembers(_ request: ServerRequest) throws(NotAnswered) -> ServerResponse {
        guard let members = status.current.failsafeMembers else { throw .page(502) }
        return .json(200, .object(FailsafeMap.json(members)))
    }

    /// Returns the current cluster state, or the last one read if the DCS is unreachable (API-062, API-063).
    private func freshOrLast() async throws(NotAnswered) -> Cluster {
        do throws(NotAnswered) { return try await readCluster() } catch {
            if let last = status.current.cluster { return last }
            throw error
        }
    }
}

extension ServerRequest {
    /// Whether the request has the `text` parameter or accepts plain text.
    fileprivate var wantsText: Bool {
        query.contains { $0.name == "text" } || queryFlags.contains("text")
            || header("accept")?.hasPrefix("text/plain") == true
    }
}
