// Handles the REST API requests that modify state, such as configuration changes, switchovers and restarts.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension APIHandler {
    // MARK: Request bodies

    /// Parses the body, which must be a non-empty JSON object (API-019).
    func body(of request: ServerRequest) throws(APIError) -> JSONObject {
        guard request.header("content-length") != nil else { throw .errorPage(411) }
        guard let object = try? JSON.parse(request.body).object, !object.isEmpty else { throw .errorPage(400) }
        return object
    }

    /// Parses the body as a JSON object. An empty body is treated as an empty object (API-020).
    private func optionalBody(of request: ServerRequest) throws(APIError) -> JSONObject {
        if request.header("content-length") == nil || request.body.isEmpty { return [:] }
        guard let object = try? JSON.parse(request.body).object else { throw .errorPage(400) }
        return object
    }

    // MARK: Configuration

    func patchConfiguration(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let changes = try body(of: request)
        // Retry the read, merge and write if another client changes the configuration concurrently. Also retry if the
        // DCS did not confirm the write, because the next read shows whether it was applied.
        var refusal = ServerResponse.errorPage(409)
        for _ in 0..<Self.maximumDCSWriteAttempts {
            guard let stored = try await readCluster().configuration else { return .errorPage(503) }
            var values = stored.values
            let isNew = values.apply(patch: changes)
            if let problem = DynamicSettings.rejectionReason(values, replacing: stored.values)
                ?? DynamicSettings.recordProblem(in: values, replacing: stored.values)
            {
                return .text(400, problem)
            }
            let outcome: WriteOutcome =
                isNew
                ? await backend.writeConfiguration(values, ifVersion: stored.version) : .written(stored.version)
            switch outcome {
            case .written:
                backend.wakeLoop()
                return .json(200, .object(values))
            case .conflict: refusal = .errorPage(409)
            case .unknown(let failure): refusal = .text(503, "DCS did not confirm the change: \(failure)")
            }
        }
        return refusal
    }

    /// The maximum number of attempts for a write that conflicts with other clients.
    private static let maximumDCSWriteAttempts = 5

    func putConfiguration(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let (new, cluster) = (try body(of: request), try await readCluster())
        let values = DynamicSettings.preservingRecords(in: new, replacing: cluster.configuration?.values)
        if let stored = cluster.configuration, values.isEquivalent(to: stored.values) {
            return .json(200, .object(values))
        }
        if let problem = DynamicSettings.rejectionReason(values, replacing: cluster.configuration?.values ?? [:]) {
            return .text(400, problem)
        }
        let outcome = await backend.writeConfiguration(values, ifVersion: nil)
        return outcome.isWritten ? .json(200, .object(values)) : .errorPage(502)
    }

    func reload(_ request: ServerRequest) -> ServerResponse {
        backend.reloadConfiguration()
        return .text(202, "reload scheduled")
    }

    // MARK: Leadership

    func switchover(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        try await moveLeadership(.switchover, request)
    }

    func failover(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        try await moveLeadership(.failover, request)
    }

    private func moveLeadership(
        _ action: SwitchoverRequest.Action, _ request: ServerRequest
    ) async throws(APIError) -> ServerResponse {
        let body = try body(of: request)
        let cluster = try await readCluster()
        let command = SwitchoverCommand(
            cluster: cluster, settings: settings(of: cluster), backend: backend, status: publishedStatus, time: time,
            log: log)
        return await command.run(action, body: body)
    }

    func deleteSwitchover(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        for attempt in 0..<Self.maximumDCSWriteAttempts {
            guard let planned = try await readCluster().failover, planned.scheduledAt != nil else {
                // If this is a retry, report success: an earlier attempt might have deleted the scheduled switchover
                // even though the DCS response was lost.
                return attempt == 0
                    ? .text(404, "no switchover is scheduled") : .text(200, "scheduled switchover deleted")
            }
            if await backend.writeFailover(nil, ifVersion: planned.version).isWritten {
                return .text(200, "scheduled switchover deleted")
            }
        }
        return .errorPage(409)
    }

    /// Starts a failover drill. To prevent an accidental drill, the request body must contain `"failover": true`.
    func startFailoverDrill(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard try body(of: request)["failover"] == true else { throw .errorPage(400) }
        return await backend.startFailoverDrill().map { .text(503, $0) } ?? .text(202, "failover drill started")
    }

    // MARK: PostgreSQL

    func restart(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let body = try optionalBody(of: request)
        if !body.isEmpty { log.debug("received restart request: \(body.text(.spaceAfterSeparators))") }
        if let refusal = await backend.shutdownRefusal() { return .text(503, refusal) }
        if body["schedule"] != nil, await isPaused() {
            return .text(500, "Can't schedule restart in the paused state")
        }
        do throws(RequestRejection) {
            let restart = try RestartBody(body, now: time.wallTime)
            if let schedule = restart.schedule {
                return await backend.scheduleRestart(restart.request, at: schedule)
                    ? .text(202, "Restart scheduled") : .text(409, "Another restart is already scheduled")
            }
            switch await backend.restart(restart.request) {
            case .restarted: return .text(200, "restarted successfully")
            case .notRestarted(let reason): return .text(503, reason)
            }
        } catch {
            return error.response
        }
    }

    func deleteRestart(_ request: ServerRequest) async -> ServerResponse {
        if let refusal = await backend.shutdownRefusal() { return .text(503, refusal) }
        return await backend.deleteScheduledRestart()
            ? .text(200, "scheduled restart deleted") : .text(404, "no restarts are scheduled")
    }

    private func isPaused() async -> Bool {
        guard let cluster = try? await backend.readCluster() else { return publishedStatus.current.settings.isPaused }
        return settings(of: cluster).isPaused
    }

    func reinitialize(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let body = try optionalBody(of: request)
        if !body.isEmpty { log.debug("received reinitialize request: \(body.text(.spaceAfterSeparators))") }
        let force = body["force"].flatMap(Tags.parseBoolean) ?? false
        let fromLeader = body["from_leader"].flatMap(Tags.parseBoolean) ?? false
        let fromRepository = body["from_repository"].flatMap(Tags.parseBoolean) ?? false
        if fromLeader, fromRepository { return .text(400, "cannot combine from_leader and from_repository") }
        let method: CloneMethod = fromLeader ? .baseBackup : fromRepository ? .repository : .automatic
        guard let refusal = await backend.reinitialize(ReinitRequest(isForced: force, method: method)) else {
            return .text(200, "reinitialize started")
        }
        return .text(503, refusal.message, headers: [(ReinitRefusal.headerName, refusal.headerValue)])
    }

    func checkUpgrade(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let question = UpgradeRequest(body: try body(of: request)) else {
            return .text(
                400,
                """
                invalid request body: expected a major version, such as {\"version\": 17}, and optionally an \
                absolute path in \"bin_dir\"
                """
            )
        }
        return .json(200, .object(await backend.checkUpgrade(question).json))
    }

    func handleSigtermRequest(_ request: ServerRequest) -> ServerResponse { .text(202, "shutdown scheduled") }

    // MARK: Requests between members

    func handleCitusWorkerNotification(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        if let notice = CitusWorkerNotification(body: try body(of: request)) { await backend.handle(notice) }
        return .text(200, "OK")
    }

    func handleHeartbeatRequest(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let body = try body(of: request)
        guard let name = body["name"]?.string else { return .errorPage(400) }
        if body["leaves"] == true {
            await backend.handleStepDown(of: MemberName(name), leaseID: body["lease"]?.string)
            return .text(200, "Heard")
        }
        let heartbeat = HeartbeatMessage(
            leader: MemberName(name), takeoverListVersion: body["sync_version"]?.string.map { KeyVersion($0) },
            lsn: body["xlog_location"]?.int.flatMap(LSN.init(number:)),
            remainingPromise: .milliseconds(Int32(clamping: body["remaining_promise_ms"]?.int ?? 0)))
        return switch await backend.handle(heartbeat) {
        case .promisedNoTakeover(let span):
            .text(
                200, "Heard",
                headers: [(HeartbeatResponse.promiseDurationHeaderName, String(span.inNanoseconds / 1_000_000))])
        case .sealed: .text(409, HeartbeatResponse.sealedResponseBody)
        case .refusedBecauseOfOtherLeader: .text(409, "another member is the leader")
        case .failed(let reason): .text(503, reason)
        }
    }

    func handleProbeRequest(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let probe = MemberProbe(body: try body(of: request)) else { return .errorPage(400) }
        return .json(200, await backend.run(probe).json)
    }

    func handleFailsafeRequest(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard publishedStatus.current.settings.isFailsafeModeEnabled else { return .errorPage(502) }
        guard let notice = FailsafeRequest(body: try body(of: request)) else { return .errorPage(400) }
        switch await backend.handleFailsafe(notice) {
        case .accepted(let position, let promise):
            let headers = position.map { [("lsn", String($0.number))] } ?? []
            return .text(200, "Accepted", headers: headers + [("ttl", String(promise.wholeSeconds))])
        case .refused(let refusal): return .text(500, refusal.text)
        }
    }
}
