// Starts, crashes and stops simulated agents.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniLoop
import PatroniPorts
import PatroniSupport

extension SimulationWorld {
    func startAgent(_ index: Int) {
        guard members[index].agentProcess == nil, members[index].agentDownCount == 0, members[index].isAgentEnabled
        else { return }
        if plan.changesAddresses { members[index].apiPort += 1 }
        guard let keeper = configuration(of: index) else { return }
        let agentProcess = SimulatedAgentProcess(number: agentProcesses.count, memberIndex: index)
        agentProcesses.append(agentProcess)
        members[index].agentProcess = agentProcess
        agentProcess.isFrozen = members[index].agentFreezeCount > 0
        agentProcess.isInMaintenanceMode = members[index].wasInMaintenanceMode
        let settings = keeper.cluster
        agentProcess.clusterSettings = settings
        let time = SimulatedTime(world: self, agentProcessID: agentProcess.number)
        let first = StatusSnapshot(
            name: members[index].name, scope: "model", patroniVersion: "0", serverObservedAt: time.now,
            settings: settings,
            nextCycleDueAt: time.now + settings.loopWait)
        let dcs = makeDCS(agentProcess, DCSTimings(settings))
        let server = SimulatedServer(world: self, agentProcessID: agentProcess.number)
        var ports = AgentPorts(
            time: time, dcs: dcs, server: ManagedServer(server),
            peers: SimulatedPeers(world: self, agentProcessID: agentProcess.number), callbacks: SimulatedCallbacks(),
            logger: logger(index), status: StatusHolder(first),
            host: SimulatedHost(world: self, agentProcessID: agentProcess.number))
        ports.observer = SimulatedAgentObserver(world: self, agentProcessID: agentProcess.number)
        ports.rules = plan.rules
        ports.instance = AgentInstance(
            id: "\(agentProcess.number)", hostBootAndDataDirectoryID: "\(index).\(members[index].rebootCount)",
            seniorityTimestamp: time.wallTime)
        ports.leaseGuard = SimulatedLeaseGuard(world: self, agentProcessID: agentProcess.number)
        if let spoil = plan.injectedBug {
            ports.dcs = FaultyDCS(inner: dcs, world: self, agentProcessID: agentProcess.number, bug: spoil)
            ports.server = FaultyServer(inner: server, bug: spoil).managedServer
        }
        let agent = Agent(ports: ports, configuration: keeper)
        agentProcess.use(agent)
        trace.addToHash(now, .member(index), "agent starts")
        trace.log(now, .member(index), "the agent starts")
        Task { @Sendable [number = agentProcess.number] in
            do throws(StartFailure) {
                if try await agent.connectAndVerifyName() {
                    handleAgentExit(number, await agent.run())
                } else {
                    handleAgentExit(number, .shutdownRequested)
                }
            } catch { handleAgentExit(number, .halted(error.description)) }
        }
    }

    /// Handles an agent that has exited by itself.
    private func handleAgentExit(_ number: Int, _ end: AgentExit) {
        let agentProcess = agentProcesses[number]
        guard !agentProcess.isDead else { return }
        trace.addToHash(now, .member(agentProcess.memberIndex), "agent ended")
        trace.log(now, .member(agentProcess.memberIndex), "the agent has ended: \(end.traceText)")
        if case .halted = end { statistics.agentHalts += 1 }
        agentProcess.die(at: localTime(of: agentProcess))
        members[agentProcess.memberIndex].agentProcess = nil
        // The service manager restarts the agent, unless the operator has stopped it.
        switch end {
        case .halted: schedule(after: .seconds(20)) { self.startAgent(agentProcess.memberIndex) }
        case .shutdownRequested: schedule(after: .milliseconds(100)) { self.startAgent(agentProcess.memberIndex) }
        }
    }

    /// Simulates SIGKILL of the agent. Its child processes keep running, but the agent can no longer send any messages.
    func kill(_ agentProcess: SimulatedAgentProcess) {
        guard !agentProcess.isDead else { return }
        trace.addToHash(now, .member(agentProcess.memberIndex), "agent dies")
        trace.log(now, .member(agentProcess.memberIndex), "the agent dies")
        agentProcess.die(at: localTime(of: agentProcess))
        if members[agentProcess.memberIndex].agentProcess === agentProcess {
            members[agentProcess.memberIndex].agentProcess = nil
        }
        if let agent = agentProcess.agent { Task { @Sendable in await agent.requestShutdown() } }
    }

    private func localTime(of agentProcess: SimulatedAgentProcess) -> Moment {
        members[agentProcess.memberIndex].clock.localTime(atGlobal: now)
    }

    /// Stops the agent gracefully, as systemd does.
    func stopAgent(_ index: Int, startAfter delay: Duration) {
        members[index].isAgentEnabled = false
        members[index].agentProcess?.isShutdownRequested = true
        if let agent = members[index].agentProcess?.agent { Task { @Sendable in await agent.requestShutdown() } }
        schedule(after: delay) {
            self.members[index].isAgentEnabled = true
            self.startAgent(index)
        }
    }

    func logger(_ index: Int) -> Logger {
        guard trace.output != nil else { return Self.silentLogger }
        var logger = Logger(label: "simulation") { _ in TraceLogHandler(world: self, member: index) }
        logger.logLevel = .info
        return logger
    }

    private static let silentLogger: Logger = {
        var logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }
        logger.logLevel = .critical
        return logger
    }()
}

/// Forwards the agent's log messages to the trace.
struct TraceLogHandler: LogHandler {
    let world: SimulationWorld
    let member: Int
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        guard world.members[member].agentProcess != nil else { return }
        world.trace.log(world.now, .member(member), "    log: \(event.message)")
    }
}
