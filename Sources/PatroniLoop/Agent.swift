// The agent of one cluster member, which runs HA cycles until it is shut down.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

package enum AgentExit: Sendable, Equatable {
    /// A shutdown was requested. PostgreSQL has been stopped or, in maintenance mode, left running.
    case shutdownRequested
    /// The rules stopped the agent, because continuing could have caused damage. The reason has been logged.
    case halted(String)
}

/// The actor on which all components of the HA loop run, and the entry point for the program and the REST API.
package actor Agent {
    package nonisolated let ports: AgentPorts
    private nonisolated let wakeUp = WakeUpSignal()
    private let loop: LoopComponents

    package init(ports: AgentPorts, configuration: LayeredConfiguration) {
        self.ports = ports
        loop = LoopComponents(ports: ports, configuration: configuration, wakeUp: wakeUp)
    }

    // MARK: The HA loop

    /// Contacts the DCS and verifies that this member's name is not in use. Returns false if a shutdown has been requested.
    package func connectAndVerifyName() async throws(StartFailure) -> Bool {
        try await loop.control.startup.connectAndVerifyName()
    }

    /// Runs HA cycles until a shutdown is requested or the rules halt the agent.
    package func run() async -> AgentExit {
        do throws(StartFailure) { return try await runCycles() } catch {
            ports.logger.critical("\(error)")
            return .halted(error.description)
        }
    }

    private func runCycles() async throws(StartFailure) -> AgentExit {
        loop.state.config.confine(to: self)
        let (requests, control) = (loop.state.requests, loop.control)
        let watchers = control.eventWatcher.start()
        defer { for watcher in watchers { watcher.cancel() } }
        try await control.startup.restoreState()
        await loop.services.shutdownFence.adoptPreviousShutdown()
        while !requests.isShuttingDown {
            await control.failoverDrill.waitUntilFinished()
            let start = ports.time.now
            if requests.isReloadRequested { await loop.services.configApplier.reload() }
            loop.status.statusBoard.recordCycleStart(at: start)
            switch await loop.cycle.haCycle.run() {
            case .completed(let delay):
                control.shutdownDelay.requestShutdownIfPodWasDeletedDuringStart()
                await control.requestExecutor.handlePending()
                await control.scheduler.waitForNextCycle(lastStart: start, delay: delay)
                try await control.startup.retryStateOfInaccessibleDirectory()
            case .halt(let reason, let purpose):
                await shutDown(purpose, isHalted: true)
                return .halted(reason.logLine(for: loop.state.config.memberName))
            }
        }
        await shutDown(.agentExitOrSwitchover, isHalted: false)
        return .shutdownRequested
    }

    private func shutDown(_ purpose: ShutdownSequence.Purpose, isHalted: Bool) async {
        loop.state.requests.close()
        await loop.control.requestExecutor.handlePending()
        await loop.services.shutdown.shutDown(purpose, isHalted: isHalted)
        if !isHalted, loop.state.postgres.status == .stopped { await loop.state.failsafe.recordExit() }
    }

    /// Starts a cycle as soon as possible.
    nonisolated func wakeLoop() { wakeUp.wake(.apiRequest) }

    /// Makes the agent exit cleanly after the current cycle, or after the wait of a ``PodDeparture``.
    package func requestShutdown() { loop.control.shutdownDelay.requestShutdown() }

    /// Makes the agent read its configuration file again before the next cycle.
    package func requestReload() { loop.state.requests.requestReload() }

    /// Registers the REST API to receive later configuration changes. This is a separate step because the REST API is
    /// created after the agent.
    package func attach(_ service: any ReconfigurableRESTAPI) { ports.status.attach(service) }

    /// Starts a periodic check that logs recovery advice if no member has the cluster's data.
    package func startCheckingForMissingClusterData() { loop.control.missingDataWarning.startChecking() }

    // MARK: State

    /// Whether the loop has recently started a cycle, and how many jobs it has started.
    package var loopActivity: (isCycling: Bool, startedJobs: Int) {
        let settings = loop.state.config.settings
        let age = ports.time.now - loop.state.rateLimiter.lastCycleStart
        return (age <= settings.ttl + settings.loopWait, loop.services.jobRunner.startedJobCount)
    }

    package var localConfiguration: AgentConfiguration { loop.state.config.local }
    package func localConfigurationUpdates() -> AsyncStream<AgentConfiguration> { loop.state.config.updates() }
    package var configuration: LayeredConfiguration { loop.state.config.layered }
    /// Makes a later cycle write patroni.dynamic.json again.
    package func invalidateDynamicConfigurationFile() { loop.state.config.invalidateDynamicConfigurationFile() }
    var isConfigurationFileRejected: Bool { loop.state.config.isFileRejected }
    var cluster: Cluster? { loop.state.cluster.current }
    var flightLog: FlightLog { loop.state.flightRecord.flightLog }

    /// Gives tests access to the components of a running agent.
    func withComponents<Value: Sendable>(_ body: @Sendable (isolated any Actor, LoopComponents) async -> Value) async
        -> Value
    {
        await body(self, loop)
    }

    // MARK: Requests from operators

    /// Restarts PostgreSQL and waits for the outcome.
    package func restart(_ request: RestartRequest) async -> RestartOutcome {
        await loop.control.requestExecutor.restart(request)
    }

    var shutdownRefusal: String? { loop.control.requestExecutor.shutdownRefusal }

    /// Returns false if a restart is already scheduled.
    package func scheduleRestart(_ request: RestartRequest, at time: ScheduledTime) -> Bool {
        defer { loop.status.statusBoard.publishSnapshot() }
        return loop.control.requestExecutor.scheduleRestart(request, at: time)
    }

    /// Returns false if no restart is scheduled.
    func cancelScheduledRestart() -> Bool {
        defer { loop.status.statusBoard.publishSnapshot() }
        return loop.state.requests.cancelScheduledRestart()
    }

    /// Returns why a reinitialization must not delete this member's data, or nil if it is safe.
    func reasonToKeepData(_ request: ReinitRequest) async -> String? {
        await loop.control.requestExecutor.reasonToKeepData(request)
    }

    /// Returns nil once the reinitialization has started, or the reason for the refusal.
    package func reinitialize(_ request: ReinitRequest) async -> ReinitRefusal? {
        await loop.control.requestExecutor.reinitialize(request)
    }

    /// Returns nil once the failover drill has started, or the reason for the refusal.
    package func startDrill() async -> String? { await loop.control.requestExecutor.startDrill() }

    package func rehearseUpgrade(_ request: UpgradeRequest) async -> PrecheckReport {
        await loop.services.replacementChecks.rehearse(request)
    }

    package func respond(to request: MemberRestoreRequest) async -> PrecheckReport {
        await loop.services.replacementChecks.respond(to: request)
    }

    // MARK: Requests from other members

    package func handle(_ heartbeat: HeartbeatMessage) -> HeartbeatResponse {
        loop.leadership.heartbeats.handle(heartbeat)
    }

    /// The leader whose heartbeats this member is receiving. On the leader, it is this member.
    package var responsiveLeader: MemberName? { loop.leadership.heartbeats.responsiveLeader }

    func identifyAgent(atAddressOf name: MemberName) async -> String? {
        await loop.status.rebootWitness.identifyAgent(atAddressOf: name)
    }

    package func handleFailsafe(_ request: FailsafeRequest) -> FailsafeConsent {
        loop.leadership.failsafeService.handle(request)
    }

    package func handleStepDown(of leader: MemberName, leaseID: String?) {
        loop.leadership.failsafeService.handleStepDown(of: leader, leaseID: leaseID)
    }

    package func handleCitusNotice(_ notice: CitusWorkerNotification) async {
        await loop.status.citusCoordinator.handle(notice)
    }
}
