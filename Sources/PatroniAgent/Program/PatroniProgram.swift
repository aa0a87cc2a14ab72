// Starts the agent from a validated configuration and shuts it down cleanly.

import Logging
import PatroniAPI
import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniHA
import PatroniHTTP
import PatroniLoop
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport

/// Creates the agent's components in dependency order (HA-001, HA-011).
struct PatroniProgram: Sendable {
    private let configuration: LayeredConfiguration
    private let time = SystemClock()
    private let log: Logger
    private let serviceReporter: ServiceStatusReporter?

    /// Sets up logging first, because a logger created earlier would keep the default format.
    init(_ configuration: LayeredConfiguration) {
        self.configuration = configuration
        LogSystem.bootstrap(configuration.local.log.options)
        log = Logger(label: "patroni")
        serviceReporter = ServiceStatusReporter(SystemdNotifier(), time: time)
    }

    private var localConfiguration: AgentConfiguration { configuration.local }

    /// Returns the process's exit status.
    func run() async -> Int32 {
        for warning in configuration.warnings { log.warning("\(warning)") }
        if let openness = configuration.unprotectedAPIWarning { log.warning("\(openness)") }
        if SystemInfo.isSuperuser {
            log.critical(
                """
                cannot run as root, because PostgreSQL does not allow it. HINT: Start patroni as the user that \
                owns the data directory.
                """
            )
            return 1
        }
        do throws(StartFailure) {
            return try await runAgent()
        } catch {
            log.critical("\(error)")
            return 1
        }
    }

    private func runAgent() async throws(StartFailure) -> Int32 {
        try await prepareDataDirectory()
        let signals = try signalStream()
        // This check must precede the guards, which replace the fencer of the data directory.
        if await LocalAgentProbe(localConfiguration).listener(timeout: .seconds(1)) == .thisMember {
            throw StartFailure(Reason.memberNameIsTaken.logLine(for: localConfiguration.name))
        }
        let guards = await LeaseGuards(localConfiguration, configuration.cluster, time: time)
        if let obstacle = await guards.startupError { throw StartFailure(obstacle) }
        var ports = try await makePorts(guards)
        let recorder = await offPool { [settings = localConfiguration.flightRecord] in
            FlightRecorder(settings, logger: Logger(label: "patroni.flight"))
        }
        ports.flightRecorder = recorder
        ports.notifier = NotificationSender(
            localConfiguration.notifications, scope: localConfiguration.scope, memberName: localConfiguration.name,
            time: time,
            logger: Logger(label: "patroni.notices"))
        let agent = Agent(ports: ports, configuration: configuration)
        let monitors = [
            Task { await Self.handleSignals(signals, agent) },
            Task { await keepCodeResident() },
            Task { await monitorCertificates(agent) },
            Task { await monitorHBALockout(agent) },
            Task { await monitorDynamicConfigurationFile(agent) },
            Task { if let serviceReporter { await serviceReporter.reportPeriodically(for: agent) } },
        ]
        let backups = BackupService(
            status: ports.status, backend: AgentBackend(agent: agent), logger: Logger(label: "patroni.backup")
        ) { await agent.localConfiguration }
        let backingUp = startService(of: agent, if: { $0.backup.shared != nil }) { await backups.run() }
        defer { for task in monitors + [backingUp] { task.cancel() } }
        guard try await agent.connectAndVerifyName() else { return 0 }
        await agent.startCheckingForMissingClusterData()
        let verifier = RestoreVerifier(for: agent)
        let server = APIServer(
            status: ports.status, backend: AgentBackend(agent: agent), settings: localConfiguration.restAPI,
            log: Logger(label: "patroni.api"), time: time, backups: backups, restoreVerifier: verifier,
            reportCollector: MemberReportCollector(agent: agent),
            checkDCSSpace: { await EtcdStorage.problem(of: await agent.localConfiguration, time: agent.ports.time) })
        do throws(ServerFailure) {
            try await server.apply(localConfiguration.restAPI)
        } catch { throw StartFailure(error.description) }
        await agent.attach(server)
        serviceReporter?.enter(.running)
        let handover = AutomaticSwitchover(
            readSettings: { await agent.localConfiguration.postgres }, status: ports.status,
            backend: AgentBackend(agent: agent), peers: ports.peers, time: time, log: log)
        let handingOver = Task { await handover.run() }
        let testing = startService(of: agent, if: { $0.backup.shared != nil }) {
            await RestoreTestScheduler(verifier, for: agent).run()
        }
        let notifying = Task {
            await server.monitorProblems(notifying: agent.ports.notifier) {
                await agent.configuration.local.notifications != NotificationSettings()
            }
        }
        let end = await agent.run()
        for task in [handingOver, testing, notifying] { task.cancel() }
        await guards.prepareForAgentExit()
        await server.stop(by: time.now + .seconds(1))
        backingUp.cancel()
        _ = await withDeadline(time.now + .seconds(3)) { await backingUp.value }
        _ = await withDeadline(time.now + .seconds(10)) { await verifier.cancel() }
        await close(ports)
        await offPool { recorder.flush(by: SystemClock().now + .seconds(1)) }
        if case .halted = end { return 1 }
        return 0
    }

    /// An agent that waits for its own code would miss the renewal of the leader lock. Each role uses other code.
    private func keepCodeResident() async {
        var pause = Duration.seconds(1)
        while !Task.isCancelled {
            await time.sleep(until: time.now + pause)
            do throws(FileError) {
                try await offPool { () throws(FileError) in try ResidentCode.keepLoadedPages() }
            } catch { return log.warning("could not keep the agent's code in memory: \(error)") }
            pause = min(pause * 2, .seconds(10))
        }
    }

    private func prepareDataDirectory() async throws(StartFailure) {
        let version = await offPool { [localConfiguration] in
            DataDirectoryVersion.read(localConfiguration.postgres.dataDirectory)
        }
        if let obstacle = version.flatMap(OldestSupportedVersion.unsupportedReason) { throw StartFailure(obstacle) }
        do throws(FileError) { try await localConfiguration.discardCopiedBackupOwnership() } catch {
            throw StartFailure(error.description)
        }
    }

    /// Runs a polling service from the moment at which it is first configured, so that an unused one costs no CPU time.
    private func startService(
        of agent: Agent, if isConfigured: @escaping @Sendable (AgentConfiguration) -> Bool,
        _ run: @escaping @Sendable () async -> Void
    ) -> Task<Void, Never> {
        Task {
            _ = await agent.localConfigurationUpdates().contains(where: isConfigured)
            await run()
        }
    }

    /// Closes the DCS clients and waits for running callbacks. Both steps have timeouts, so that an unresponsive DCS or
    /// a hanging callback cannot block the shutdown.
    private func close(_ ports: AgentPorts) async {
        _ = await withDeadline(time.now + Self.dcsCloseTimeout) {
            await ports.dcs.close()
            await ports.citus?.groupReader.close()
        }
        let isDone =
            await withDeadline(time.now + Self.callbackDrainTimeout) { await ports.callbacks.waitForCallbacks() } != nil
        if !isDone {
            log.warning(
                "timed out waiting for a callback to finish: the agent is exiting and leaves the callback running")
        }
    }

    private static let dcsCloseTimeout: Duration = .seconds(5)
    /// How long the shutdown waits for callback scripts. This includes up to ten seconds for terminating an earlier
    /// callback, which must exit before `on_stop` starts.
    private static let callbackDrainTimeout: Duration = .seconds(20)

    /// Checks the certificates every hour. A problem is logged when it first appears or changes, and again every day
    /// for as long as it persists.
    private func monitorCertificates(_ agent: Agent) async {
        let dcs = await agent.localConfiguration.dcs
        if let warning = await offPool({ EtcdCommonNameCheck.warning(dcs) }) { log.warning("\(warning)") }
        var lastLogged: (problems: [CertificateProblem], at: Moment)?
        while !Task.isCancelled {
            let local = await agent.localConfiguration
            let problems = await offPool { [now = time.wallTime] in CertificateProblem.find(in: local, at: now) }
            if lastLogged?.problems != problems || lastLogged.map({ time.now - $0.at >= .seconds(86400) }) ?? true {
                for problem in problems {
                    log.log(
                        level: problem.isOutsideValidityPeriod ? .error : .warning,
                        "\(problem). HINT: Renew the certificate, and then reload the agent.")
                }
                lastLogged = (problems, time.now)
            }
            await time.sleep(until: time.now + .seconds(3600))
        }
    }

    /// Logs a warning if the configured `pg_hba` rules would reject the agent's next connection. The warning is
    /// repeated only when the PostgreSQL settings change.
    private func monitorHBALockout(_ agent: Agent) async {
        var checked: PostgresSettings?
        for await local in await agent.localConfigurationUpdates() {
            let postgres = local.postgres
            if postgres != checked, let access = await AgentHBACheck.strictest(postgres), access.verdict == .denied {
                log.warning("\(access.denialMessage). HINT: Run \"patroni preflight\" to see which rule to add.")
            }
            checked = postgres
        }
    }

    /// Detects a changed or deleted patroni.dynamic.json. The read runs outside the HA loop, because the disk can hang.
    private func monitorDynamicConfigurationFile(_ agent: Agent) async {
        while !Task.isCancelled {
            var configuration = await agent.configuration
            configuration.invalidateSavedDynamicCopy()
            if let copy = configuration.unsavedDynamicCopy,
                await offPool({ (try? FileReading.text(copy.path, limit: copy.text.utf8.count + 1)) != copy.text })
            {
                await agent.invalidateDynamicConfigurationFile()
            }
            await time.sleep(until: time.now + configuration.cluster.loopWait)
        }
    }

    private func makePorts(_ guards: LeaseGuards) async throws(StartFailure) -> AgentPorts {
        let dcs: any DCSClient
        do throws(DCSError) {
            dcs = try DCSFactory.make(
                configuration: localConfiguration, isControlClient: false, time: time,
                logger: Logger(label: "patroni.dcs"))
        } catch { throw StartFailure(error.description) }
        var first = StatusSnapshot(
            name: localConfiguration.name, scope: localConfiguration.scope, patroniVersion: PatroniVersion.text,
            serverObservedAt: time.now,
            settings: configuration.cluster, nextCycleDueAt: time.now + configuration.cluster.loopWait)
        first.programVersion = .current
        let status = StatusHolder(first, onPublish: guards.virtualIP.observe)
        let members: MemberClient
        do throws(HTTPFailure) {
            members = try MemberClient(localConfiguration.apiClient, time: time, logger: Logger(label: "patroni.api")) {
                status.current.identity
            }
        } catch { throw StartFailure("could not set up the REST API client from the \"ctl\" settings: \(error)") }
        let database = await DatabaseFactory.make(
            BaseComponents(
                localConfiguration, cluster: configuration.cluster, time: time,
                logger: Logger(label: "patroni.postgresql"),
                guards: guards))
        let citus = try makeCitusDependencies(database)
        var ports = AgentPorts(
            time: time,
            dcs: ClusterPathGuard(
                dcs, of: localConfiguration, loader: configuration.loader, time: time,
                logger: Logger(label: "patroni.dcs")),
            server: database.server, peers: members, callbacks: database.callbacks,
            logger: Logger(label: "patroni.ha"), status: status,
            host: SystemHost(
                serviceReporter: serviceReporter, clients: .init(dcs: dcs, groups: citus?.groupReader, members: members)
            ))
        ports.instance = AgentInstance(dataDirectory: localConfiguration.postgres.dataDirectory, at: time.wallTime)
        ports.citus = citus
        ports.leaseGuard = guards
        return ports
    }

    private func makeCitusDependencies(_ server: LocalDatabase) throws(StartFailure) -> CitusDependencies? {
        guard let citus = localConfiguration.citus else { return nil }
        let groups: any CitusGroupReader
        do throws(DCSError) {
            groups = try DCSFactory.makeCitusGroupReader(
                configuration: localConfiguration, time: time, logger: Logger(label: "patroni.dcs"))
        } catch { throw StartFailure(error.description) }
        return CitusDependencies(
            group: citus.group, groupReader: groups,
            nodeTable: citus.isCoordinator
                ? server.citusNodes(in: citus.database, logger: Logger(label: "patroni.citus")) : nil)
    }

    private func signalStream() throws(StartFailure) -> AsyncStream<ProcessSignal> {
        do throws(Errno) {
            return try SignalStream.start([.hangUp, .interrupt, .terminate, .quit])
        } catch { throw StartFailure("could not install signal handlers: \(error)") }
    }

    /// Reloads the configuration on SIGHUP. Any other signal shuts the agent down, once (HA-003 to HA-005).
    private static func handleSignals(_ signals: AsyncStream<ProcessSignal>, _ agent: Agent) async {
        for await signal in signals {
            if signal == .hangUp { await agent.requestReload() } else { await agent.requestShutdown() }
        }
    }
}
