// Runs the checks of the local node for `GET /why`. No HA decision depends on them.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

@PostgresActor
final class HealthInspector {
    /// How long a caller waits. It is below the timeout of requests between members.
    private static let responseTimeout = Duration.milliseconds(1800)
    /// How long periodic readers reuse the result of the ``ConfigurationChecks``, unless the server is reloaded.
    private static let configurationLifetime = Duration.seconds(30)
    /// How long the problems of a result are reported if the next check is late. A result without problems is never
    /// used in that way.
    private static let fallbackLifetime = Duration.seconds(15)
    private static let sampleInterval = Duration.seconds(2)

    private let base: BaseComponents
    private let restarts: PendingRestartTracker
    private let volumes: VolumeMonitor
    private var status = ServerStatus.stopped
    private var reloadTime: WallTime?
    private var runningChecks: [Freshness: PendingValue<MemberHealth>] = [:]
    private var lastResult: (at: Moment, freshness: Freshness, health: MemberHealth)?
    private var lastConfigurationResult: (at: Moment, checks: ConfigurationChecks)?
    /// Nil while a sample is being taken.
    private var nextSample: Moment? = Moment(nanoseconds: 0)
    private var lastReserveError: FileError?
    private let logErrors = LogErrorMonitor()
    private var isLogMarkOutdated = false

    init(_ base: BaseComponents, restarts: PendingRestartTracker) {
        (self.base, self.restarts, volumes) = (base, restarts, VolumeMonitor(base.connections, time: base.time))
    }

    private var time: any TimeSource { base.time }
    private var name: MemberName { base.instance.name }

    /// Samples the volumes and maintains the WAL reserve in the background.
    func record(_ status: ServerStatus, reloadedAt reloadTime: WallTime?) {
        if exchange(&self.reloadTime, with: reloadTime) != reloadTime {
            (lastResult, lastConfigurationResult) = (nil, nil)
            // A reload can change who is allowed to log in.
            Task { await base.connections.diagnosticsInspector.close() }
        }
        if status.isPrimary != self.status.isPrimary || status.running?.isStreaming != self.status.running?.isStreaming
        {
            lastResult = nil
        }
        // A replica's errors, such as rejected writes, no longer apply after its promotion.
        if status.isPrimary != self.status.isPrimary { isLogMarkOutdated = true }
        self.status = status
        let isRunning = status.running != nil
        guard let due = nextSample, time.now >= due || status == .stopped else { return }
        nextSample = nil
        Task {
            await maintainReserve(isServerRunning: isRunning)
            let keepsMarks = !exchange(&isLogMarkOutdated, with: false) && isRunning
            await offPool { [logErrors, directory = base.instance.settings.dataDirectory, now = time.now] in
                if !keepsMarks { logErrors.reset() }
                if isRunning { logErrors.mark(.current(in: directory), at: now) }
            }
            await volumes.sample(isServerRunning: isRunning)
            nextSample = time.now + Self.sampleInterval
        }
    }

    private func maintainReserve(isServerRunning: Bool) async {
        let reserve = WALReserve(base.instance.settings)
        guard isServerRunning else { return await reserve.releaseHalfIfVolumeIsFull(log: base.log, by: .distantFuture) }
        do throws(FileError) { try await offPool { () throws(FileError) in try reserve.maintain() } } catch {
            if exchange(&lastReserveError, with: error) != error { base.log.warning("\(error)") }
        }
    }

    /// Only a check for `.current` logs in, and only its result satisfies such a request.
    func check(members: [MemberName], _ freshness: Freshness) async -> MemberHealth {
        if let lastResult, time.now - lastResult.at < freshness.lifetime,
            freshness == .periodic || lastResult.freshness == .current
        {
            return lastResult.health
        }
        let pending = runningChecks[freshness] ?? PendingValue<MemberHealth>()
        if runningChecks.updateValue(pending, forKey: freshness) == nil {
            Task {
                let health = await runChecks(members: members, freshness)
                (lastResult, runningChecks[freshness]) = ((time.now, freshness, health), nil)
                pending.resolve(health)
            }
        }
        if let health = await pending.value(by: time.now + Self.responseTimeout, time: time) { return health }
        if let lastResult, time.now - lastResult.at < Self.fallbackLifetime, !lastResult.health.problems.isEmpty {
            return lastResult.health
        }
        var health = MemberHealth()
        health.problems = [failure("the checks timed out", advice: "Check its load, its processes and its storage.")]
        return health
    }

    private func failure(_ reason: String, advice: String) -> ClusterProblem {
        .checkFailed(on: name, because: reason, advice: advice)
    }

    private func runChecks(members: [MemberName], _ freshness: Freshness) async -> MemberHealth {
        let (settings, deadline) = (base.connections.settings, time.now + .seconds(5))
        let snapshotWait = status.running?.loginRefusal.flatMap { $0.isAwaitingSnapshot == true ? $0 : nil }
        let isUp = base.tracker.isRunning && status != .starting && status != .stopped && snapshotWait == nil
        async let reports = volumes.reports(isServerRunning: isUp)
        var health = MemberHealth()
        var corruption: ClusterProblem?
        do throws(SQLError) {
            if isUp { corruption = try await queryServer(members: members, freshness, into: &health, by: deadline) }
        } catch {
            // The member's state already shows a start or a shutdown.
            let isChanging = if case .cannotConnect(.startingOrStopping, _) = error { true } else { false }
            if base.tracker.isRunning, !isChanging {
                let advice = LoginRefusal(error)?.advice ?? "Check the PostgreSQL log on \(name)."
                health.problems.append(failure("\(error)", advice: advice))
            }
        }
        health.volumes = await reports
        health.problems += await unwritableDirectories(of: ServerFiles(settings))
        if isUp {
            health.problems += await suspendedProcesses()
            await addLoggedErrors(to: &health, corruption: corruption)
        }
        health.problems += health.volumes.compactMap { $0.problem(on: name) } + invalidParameters
        if base.tracker.isRunning, status.running.map({ $0.isPrimary || $0.isStreaming }) != true {
            let directory = settings.dataDirectory
            health.serverError = await offPool { ServerLogFile.current(in: directory).tail()?.currentServerError }
        }
        if let snapshotWait {
            health.problems.append(
                ClusterProblem(
                    .replicaStarting, on: name, message: "\(name) is replicating, but accepts no connections yet.",
                    advice: snapshotWait.advice))
        }
        health.limitsOfUpstream = await limitsOfUpstream(by: deadline)
        return health
    }

    /// Returns the evidence of corruption, and adds the other findings.
    private func queryServer(
        members: [MemberName], _ freshness: Freshness, into health: inout MemberHealth, by deadline: Moment
    ) async throws(SQLError) -> ClusterProblem? {
        let settings = base.connections.settings
        let connection =
            freshness == .current
            ? try await SQLConnection.open(settings.localConnection(.restAPI), by: deadline, time: time)
            : try await base.connections.diagnosticsInspector.openConnection(by: deadline)
        if freshness == .current
            || lastConfigurationResult.map({ time.now - $0.at >= Self.configurationLifetime }) ?? true
        {
            let checks = try await ConfigurationChecks.run(
                on: name, connection, dataDirectory: settings.dataDirectory, by: deadline)
            lastConfigurationResult = (time.now, checks)
        }
        health.problems += lastConfigurationResult?.checks.problems ?? []
        health.tlsFiles = lastConfigurationResult?.checks.tlsFiles
        return try await ServerChecks(
            name: name, members: members, connection: connection, time: time, deadline: deadline
        )
        .addFindings(to: &health)
    }

    private var invalidParameters: [ClusterProblem] {
        let texts = Parameters(base.instance.settings.parameters)
        return base.instance.settings.parameters.pairs
            .filter { !base.writer.validator.isAcceptedByServer($0.key, texts[$0.key] ?? "") }
            .compactMap { ParameterRules.warning(about: $0.key, value: $0.value) }
            .map {
                ClusterProblem(
                    .invalidParameter, on: name, message: "A parameter of \(name) is not in effect: \($0).",
                    advice: "Correct it in postgresql.parameters.")
            }
    }

    private func suspendedProcesses() async -> [ClusterProblem] {
        guard let postmaster = base.tracker.runningPostmaster, !postmaster.isSuspended,
            let process = await postmaster.children().first(where: { $0.isSuspended && !$0.isClientBackend })
        else { return [] }
        let kind = process.isWALSender ? "walsender" : process.title.split(separator: ": ").last?.prefix { $0 != " " }
        return [
            ClusterProblem(
                .processSuspended, on: name,
                message: "The \(kind ?? "server") process of PostgreSQL on \(name) has been stopped by a signal.",
                advice: "Resume it with \"kill -CONT \(process.pid)\".")
        ]
    }

    /// `corruption` is added unless the log has such an error, which also names the file.
    private func addLoggedErrors(to health: inout MemberHealth, corruption: ClusterProblem?) async {
        let settings = base.instance.settings
        let classifier = LogErrorClassifier(
            member: name, replicationUser: settings.replication.username,
            reportsReadOnly: status.isPrimary && !isLogMarkOutdated)
        let (logged, obstacle) = await offPool { [logErrors, now = time.now] in
            logErrors.check(.current(in: settings.dataDirectory), at: now, classify: classifier.problem)
        }
        health.logCheckObstacle = health.logCheckObstacle ?? obstacle
        if let corruption, !logged.contains(where: { $0.subject == corruption.subject }) {
            health.problems.append(corruption)
        }
        health.problems += logged
    }

    private func unwritableDirectories(of files: ServerFiles) async -> [ClusterProblem] {
        await offPool { [name] in
            [files.dataDirectory, files.walDirectory].filter { FileReading.exists($0) && !SystemInfo.isWritable($0) }
                .map { path in
                    let isReadOnly = (try? FileSystemSpace.at(path))?.isReadOnly == true
                    let reason = isReadOnly ? "Read-only file system" : "Permission denied"
                    return ClusterProblem(
                        .directoryNotWritable, on: name,
                        message: "PostgreSQL on \(name) cannot write to \"\(path)\": \(reason).",
                        advice: isReadOnly
                            ? "Check the kernel log for storage errors." : "Correct its owner and permissions.")
                }
        }
    }

    private func limitsOfUpstream(by deadline: Moment) async -> [String: String] {
        let configured = restarts.pending.changes.mapValues(\.newValue)
        guard base.instance.cluster.isStandbyCluster, !configured.isEmpty,
            let report = try? await base.instance.controlDataReader.pgControldataOutput(by: deadline)
        else { return [:] }
        let lines = Dictionary(report.map { ($0.label, $0.value) }) { $1 }
        return ServerParameters.raisedToPrimaryValues(Parameters(configured.map { ($0, $1) }), controlData: lines)
            .pendingRestart.changes.mapValues(\.oldValue)
    }
}
