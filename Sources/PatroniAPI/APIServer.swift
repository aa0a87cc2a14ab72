// Starts, reconfigures and stops the REST API for the agent.

import Logging
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// One member's REST API.
package final class APIServer: ReconfigurableRESTAPI {
    private let handler: APIHandler
    private let server: HTTPServer
    private let version: String
    private let log: Logger

    /// Creates the server. It does not listen until ``apply(_:)`` is called.
    package init(
        status: StatusHolder, backend: any APIBackend, settings: RestAPISettings, log: Logger,
        time: any TimeSource = SystemClock(), backups: (any BackupControl)? = nil,
        restoreVerifier: (any RestoreVerifying)? = nil, reportCollector: (any MemberReportCollecting)? = nil,
        checkDCSSpace: @escaping DCSSpaceCheck = { nil }
    ) {
        handler = APIHandler(
            publishedStatus: status, backend: backend, settings: settings, log: log, time: time, backups: backups,
            restoreVerifier: restoreVerifier, reportCollector: reportCollector, checkDCSSpace: checkDCSSpace)
        server = HTTPServer(handler: handler, log: log, time: time)
        version = status.current.patroniVersion
        self.log = log
    }

    /// Starts the server, or applies changed settings and renewed certificate files. If this method throws, the
    /// previous settings and certificates stay in effect.
    package func apply(_ settings: RestAPISettings) async throws(ServerFailure) {
        var options = ServerOptions(listen: settings.listen, tls: settings.tls)
        options.backlog = settings.requestQueueSize
        if let timeout = settings.handshakeTimeout { options.limits.handshakeTimeout = timeout }
        if let timeout = settings.requestTimeout {
            options.limits.firstRequestHeadTimeout = timeout
            (options.limits.bodyTimeout, options.limits.writeTimeout) = (timeout, timeout)
        }
        options.serverHeaderValue = serverHeaderValue(settings.serverTokens)
        options.extraHeaders = settings.extraHeaders + (settings.tls == nil ? [] : settings.extraHTTPSHeaders)
        try await server.apply(options)
        for problem in AccessControl.allowlistErrors(settings.allowlist) { log.error("\(problem)") }
        handler.updateAccessControl(settings)
    }

    package func reconfigure(_ settings: RestAPISettings) async -> String? {
        do throws(ServerFailure) { try await apply(settings) } catch { return "\(error)" }
        return nil
    }

    /// Tracks the cluster's members until the task is cancelled. While `isEnabled` returns true, it also assesses the
    /// cluster, and sends notifications about problems if this member is the leader.
    package func monitorProblems(notifying notifier: any Notifier, if isEnabled: () async -> Bool) async {
        var events = ProblemEventMonitor()
        async let _ = handler.problemMonitor.adoptFailedMembers()
        while !Task.isCancelled {
            await handler.problemMonitor.updateMissingMembers()
            await handler.time.sleep(until: handler.time.now + handler.publishedStatus.current.settings.ttl / 2)
            guard !Task.isCancelled, await isEnabled() else {
                events = ProblemEventMonitor()
                continue
            }
            let assessment = await handler.problemMonitor.assessWithoutWriting()
            let (snapshot, now) = (handler.publishedStatus.current, handler.time.now)
            // The result is void if it contradicts the leader lock, for example because the lock was lost meanwhile.
            guard (assessment.leader?.name == snapshot.name) == snapshot.isLeader(at: now) else { continue }
            for notification in events.check(assessment, as: snapshot.name, at: now) { notifier.send(notification) }
        }
    }

    /// The listening port, which is useful if the configured port is 0.
    package var port: Int? { get async { await server.port } }

    /// Stops listening. Responses in progress have until `deadline` to finish.
    package func stop(by deadline: Moment) async { await server.stop(by: deadline) }

    /// The text of the `Server` header (API-008).
    private func serverHeaderValue(_ setting: String) -> String {
        switch setting.lowercased() {
        case "minimal": return "Patroni/\(version)"
        case "productonly": return "Patroni"
        case "original": break
        default:
            log.warning(
                """
                invalid value \"\(setting)\" for setting \"restapi.server_tokens\": expected Minimal, ProductOnly \
                or Original; using Original
                """
            )
        }
        return "PatroniHTTP"
    }
}
