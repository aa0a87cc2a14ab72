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
    /// How long a result is reused.
    private static let lifetime = Duration.seconds(1)
    /// How long the problems of a result are reported if the next check is late. A result without problems is never
    /// used in that way.
    private static let fallbackLifetime = Duration.seconds(15)
    private static let sampleInterval = Duration.seconds(2)

    private let base: BaseComponents
    private let restarts: PendingRestartTracker
    private let volumes: VolumeMonitor
    private var status = ServerStatus.stopped
    private var runningCheck: PendingValue<MemberHealth>?
    private var lastResult: (at: Moment, health: MemberHealth)?
    /// Nil while a sample is being taken.
    private var nextSample: Moment? = Moment(nanoseconds: 0)
    private var lastReserveError: FileError?
    private var logErrors = LogErrorMonitor()
    private var isLogMarkOutdated = false

    init(_ base: BaseComponents, restarts: PendingRestartTracker) {
        (self.base, self.restarts, volumes) = (base, restarts, VolumeMonitor(time: base.time))
    }

    private var time: any TimeSource { base.time }
    private var name: MemberName { base.instance.name }

    /// Samples the volumes and maintains the WAL reserve in the background.
    func record(_ status: ServerStatus) {
        // A replica's errors, such as rejected writes, no longer apply after its promotion.
        if status.isPrimary != self.status.isPrimary { isLogMarkOutdated = true }
        self.status = status
        let isRunning = status.running != nil
        guard let due = nextSample, time.now >= due || status == .stopped else { return }
        nextSample = nil
        Task {
            await maintainReserve(isServerRunning: isRunning)
            let keepsMarks = !exchange(&isLogMarkOutdated, with: false) && isRunning
            logErrors = await offPool { [logErrors, directory = base.instance.settings.dataDirectory, now = time.now] in
                var monitor = keepsMarks ? logErrors : LogErrorMonitor()
                if isRunning { monitor.mark(.current(in: directory), at: now) }
                return monitor
            }
            await volumes.sample(base.connections.settings, isServerRunning: isRunning)
            nextSample = time.now + Self.sampleInterval
        }
    }

    private func maintainReserve(isServerRunning: Bool) async {
        let settings = base.instance.settings
        let reserve = WALReserve(walDirectory: ServerFiles(settings).walDirectory, size: settings.walReserveSize)
        guard isServerRunning else {
            guard await offPool({ reserve.releaseHalfIfVolumeIsFull() }) else { return }
            return base.log.warning("released half of the space in \"\(reserve.path)\", because the volume is full")
        }
        do throws(FileError) { try await offPool { () throws(FileError) in try reserve.maintain() } } catch {
            if exchange(&lastReserveError, with: error) != error { base.log.warning("\(error)") }
        }
    }

    func check(members: [MemberName]) async -> MemberHealth {
        if let lastResult, time.now - lastResult.at < Self.lifetime { return lastResult.health }
        let pending = runningCheck ?? PendingValue<MemberHealth>()
        if runningCheck == nil {
            runningCheck = pending
            Task {
                let health = await runChecks(members: members)
                (lastResult, runningCheck) = ((time.now, health), nil)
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
        ClusterProblem(
            .checkFailed, on: name, message: "Could not check \(name): \(Redaction.redactText(reason))".withFullStop,
            advice: advice)
    }

    private func runChecks(members: [MemberName]) async -> MemberHealth {
        let (settings, deadline) = (base.connections.settings, time.now + .seconds(5))
        let snapshotWait = status.running?.loginRefusal.flatMap { $0.isAwaitingSnapshot == true ? $0 : nil }
        let isUp = base.tracker.isRunning && status != .starting && status != .stopped && snapshotWait == nil
        async let reports = volumes.reports(settings, isServerRunning: isUp)
        var health = MemberHealth()
        do throws(SQLError) {
            if isUp {
                let connection = try await SQLConnection.open(
                    settings.localConnection(.restAPI), by: deadline, time: time)
                try await ServerChecks(
                    name: name, members: members, connection: connection, time: time, deadline: deadline
                ).addFindings(to: &health)
                await connection.close()
            }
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
        if isUp { health.problems += await suspendedProcesses() + recentErrors(in: settings.dataDirectory) }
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

    private var invalidParameters: [ClusterProblem] {
        base.instance.settings.parameters.pairs.compactMap { ParameterRules.warning(about: $0.key, value: $0.value) }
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

    private func recentErrors(in directory: FilePath) async -> [ClusterProblem] {
        let reportsReadOnly = status.isPrimary && !isLogMarkOutdated
        return await offPool { [logErrors, name] in
            Self.problems(
                in: logErrors.recentMessages(in: .current(in: directory)), on: name, reportsReadOnly: reportsReadOnly)
        }
    }

    /// Problems are public and part of `patronictl report`, so they quote only allowed text. This call can block.
    nonisolated static func problems(in messages: [ServerLogText.Message], on name: MemberName, reportsReadOnly: Bool)
        -> [ClusterProblem]
    {
        func text(_ message: ServerLogText.Message) -> String { message.allowedText ?? ServerLogText.omittedText }
        func problem(_ code: ProblemCode, _ text: String, _ advice: String) -> ClusterProblem {
            let quoted = Redaction.redactText(text).escapedForDisplay
            return ClusterProblem(
                code, on: name, message: "PostgreSQL on \(name) has logged in the last minute: \(quoted)".withFullStop,
                advice: advice)
        }
        let rejection = messages.reversed().lazy.compactMap {
            $0.isReadOnlyError && reportsReadOnly ? text($0) : $0.clientRejection
        }.first
        // A single failure is often an administrator's typing error.
        let failures = Dictionary(grouping: messages.filter(\.isStatementFailure), by: \.text)
        let repeated = failures.filter { $0.value.count >= 3 }.min { $0.key < $1.key }?.value.first
        return [
            repeated.map { problem(.statementsFail, text($0), "Check whether that affects an application.") },
            messages.last(where: \.isSystemError).map {
                let remedy = "A data page is corrupt. Check the storage, and switch over to an intact replica."
                return problem(
                    .serverError, text($0), $0.text.hasPrefix("invalid page") ? remedy : "See its log for the details.")
            },
            rejection.map { problem(.clientsRejected, $0, "Check whether that client is an application.") },
        ].compactMap(\.self)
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
