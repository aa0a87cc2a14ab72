// Starts PostgreSQL: writes its files, launches the postmaster, waits until it accepts connections.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func start(_ start: ServerStart, timeout: Duration) async throws(JobFailure) {
        await letOthersSeeTheEnd()
        guard
            await Postmaster.terminateLeftovers(
                dataDirectory: settings.dataDirectory, programs: programs, by: time.now + .seconds(10), time: time)
        else { throw JobFailure("processes of the last server are still there") }
        let server = try await server()
        try await completeRestore(server, before: start)
        let recovery: RecoverySettings? =
            if case .standby(let upstream) = start {
                recoverySettings(for: upstream, server)
            } else { nil }
        if recovery != nil { forgetSynchronousNames() }
        var parameters = wantedParameters(server)
        var pending = PendingRestart()
        let report = (try? await reader.report(by: time.now + .seconds(5))) ?? []
        // Logs the control data: the server changes them as soon as it runs (HA-082).
        log.debug("pg_controldata:\n\(report.map { "  \($0.label): \($0.value)" }.joined(separator: "\n"))")
        if recovery != nil, !report.isEmpty {
            let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
            (parameters, pending) = ServerParameters.raisedForStandby(parameters, controlData: lines)
        }
        wasFirstPrimary = await isFirstPrimary(server) && recovery != nil
        parameters = await raisedForSlots(parameters, &pending)
        try await launch(server, WantedConfiguration(parameters: parameters, recovery: recovery), timeout: timeout)
        pendingRestart = pending
    }

    func launch(_ server: LocalServer, _ wanted: WantedConfiguration, timeout: Duration) async throws(JobFailure) {
        pendingRestart = PendingRestart()
        place = nil
        await inspection.update(settings)
        await reading.update(settings)
        let parameters = wanted.parameters
        try await correctAccess()
        await removeBlankLockFiles(socketDirectories: parameters["unix_socket_directories"])
        if wanted.recovery != nil { await forgetSkippedTimelines(server) }
        try await write(wanted, server)
        let launch = PostmasterLaunch(
            dataDirectory: settings.dataDirectory, configurationFile: server.files.configuration,
            options: ServerParameters.options(parameters), isOrphan: true)
        let started: Postmaster
        let asPrimary = wanted.recovery == nil
        let formerList = await PostmasterFailure.logList(in: launch.dataDirectory)
        isLaunching = true
        defer { isLaunching = false }
        do throws(PostmasterError) {
            started = try await Postmaster.start(launch, asPrimary: asPrimary, programs: programs, time: time)
        } catch { throw JobFailure(error.description) }
        (postmaster, mystery) = (started, nil)
        isLaunching = false
        (isFound, awaitsComparison, hasCorrectedAccess) = (false, false, true)
        watch(started)
        log.info("postmaster pid=\(started.pid)")
        let outcome = await started.waitUntilReady(by: time.now + timeout, asPrimary: asPrimary)
        if asPrimary { try await endIfTooLate(started, isOpen: outcome == .ready) }
        switch outcome {
        case .ready: await saveBackups(parameters, server)
        case .stillStarting:
            if Permission.current.isCalledOff { throw JobFailure("called off while starting") }
            log.warning("PostgreSQL is still starting after \(timeout.wholeSeconds) s")
        case .exited(let status):
            let failure = await startFailure(launch, server, status: status, formerList: formerList)
            if parameters["unix_socket_directories"] == nil { await removeBlankLockFilesInDefaultDirectories(server) }
            throw failure
        }
    }

    func write(_ configuration: WantedConfiguration, _ server: LocalServer) async throws(JobFailure) {
        var wanted = configuration
        wanted.enforcesHotStandbyFeedback = enforcesHotStandbyFeedback
        // An operator has started a point-in-time recovery manually, and it is still running.
        if !isBeingMade, await pendingRecoveryTarget(server) != nil { wanted.keepsExistingRecovery = true }
        do throws(FileError) {
            let change = try await ServerConfiguration(server, knownSettings: await beyondRules()).apply(wanted)
            for warning in change.warnings { log.warning("\(warning)") }
        } catch { throw JobFailure(error.description) }
        recovery = wanted.recovery
        written = wanted.parameters
    }

    private func saveBackups(_ parameters: Parameters, _ server: LocalServer) async {
        do throws(FileError) {
            try await ServerConfiguration(server).saveBackups(parameters)
        } catch { log.warning("the configuration files could not be copied into the data directory: \(error)") }
    }

    /// If an operator has stopped the server, as by `pg_ctl stop -m immediate`, pg_ctl waits until the pid file is gone: a new
    /// server within that time would keep it waiting for a minute. After a crash the pid file is still there, and no pg_ctl
    /// waits.
    private func letOthersSeeTheEnd() async {
        let file = settings.dataDirectory + "/postmaster.pid"
        guard let endedAt, await offPool(by: time.now + .seconds(1), { FileReading.exists(file) }) == false else {
            return
        }
        await time.sleep(until: endedAt + .milliseconds(300))
    }

    /// `formerList`: see ``PostmasterFailure``.
    func startFailure(
        _ launch: PostmasterLaunch, _ server: LocalServer, status: Int32?, formerList: FileStamp?
    ) async -> JobFailure {
        // The check that PostgreSQL makes has a postmaster.pid for a moment: a look must not take it for a server.
        isLaunching = true
        defer { isLaunching = false }
        let failure = PostmasterFailure(
            launch: launch, programs: programs, version: server.version / 10000, formerList: formerList)
        // Not for long: a leader that can't start gives its key away afterwards.
        return JobFailure(await failure.text(status: status, by: time.now + .seconds(3)))
    }
}
