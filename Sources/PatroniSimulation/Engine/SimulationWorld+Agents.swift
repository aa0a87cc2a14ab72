// Starts, crashes and stops simulated agents.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniLoop
import PatroniPorts
import PatroniSupport

extension SimulationWorld {
    func startAgent(_ index: Int) {
        guard members[index].incarnation == nil, members[index].agentDownCount == 0, members[index].isAgentEnabled,
            let keeper = configuration(of: index)
        else { return }
        let incarnation = SimulatedAgentProcess(number: incarnations.count, memberIndex: index)
        incarnations.append(incarnation)
        members[index].incarnation = incarnation
        incarnation.isFrozen = members[index].agentFreezeCount > 0
        incarnation.isInMaintenanceMode = members[index].wasInMaintenanceMode
        let settings = keeper.cluster
        let time = SimulatedTime(world: self, incarnationID: incarnation.number)
        let first = StatusSnapshot(
            name: members[index].name, scope: "model", patroniVersion: "0", serverObservedAt: time.now,
            settings: settings,
            nextCycleDueAt: time.now + settings.loopWait)
        let dcs = makeDCS(incarnation, DCSTimings(settings))
        let server = SimulatedServer(world: self, incarnationID: incarnation.number)
        var ports = AgentPorts(
            time: time, dcs: dcs, server: ManagedServer(server),
            peers: SimulatedPeers(world: self, incarnationID: incarnation.number), callbacks: SimulatedCallbacks(),
            logger: logger(index), status: StatusHolder(first),
            host: SimulatedHost(world: self, incarnationID: incarnation.number))
        ports.observer = SimulatedAgentObserver(world: self, incarnationID: incarnation.number)
        ports.rules = plan.rules
        ports.instance = AgentInstance(
            id: "\(incarnation.number)", hostBootAndDataDirectoryID: "\(index).\(members[index].rebootCount)",
            seniorityTimestamp: time.wallTime)
        ports.leaseGuard = SimulatedLeaseGuard(world: self, incarnationID: incarnation.number)
        if let spoil = plan.injectedBug {
            ports.dcs = FaultyDCS(inner: dcs, world: self, incarnationID: incarnation.number, bug: spoil)
            ports.server = FaultyServer(inner: server, bug: spoil).managedServer
        }
        let agent = Agent(ports: ports, configuration: keeper)
        incarnation.use(agent)
        trace.addToHash(now, .member(index), "agent starts")
        trace.log(now, .member(index), "the agent starts")
        Task { @Sendable [number = incarnation.number] in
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
        let incarnation = incarnations[number]
        guard !incarnation.isDead else { return }
        trace.addToHash(now, .member(incarnation.memberIndex), "agent ended")
        trace.log(now, .member(incarnation.memberIndex), "the agent has ended: \(end.traceText)")
        if case .halted = end { statistics.agentHalts += 1 }
        incarnation.die(at: localTime(of: incarnation))
        members[incarnation.memberIndex].incarnation = nil
        // The service manager restarts the agent, unless the operator has stopped it.
        switch end {
        case .halted: schedule(after: .seconds(20)) { self.startAgent(incarnation.memberIndex) }
        case .shutdownRequested: schedule(after: .milliseconds(100)) { self.startAgent(incarnation.memberIndex) }
        }
    }

    /// Simulates SIGKILL of the agent. Its child processes keep running, but the agent can no longer send any messages.
    func kill(_ incarnation: SimulatedAgentProcess) {
        guard !incarnation.isDead else { return }
        trace.addToHash(now, .member(incarnation.memberIndex), "agent dies")
        trace.log(now, .member(incarnation.memberIndex), "the agent dies")
        incarnation.die(at: localTime(of: incarnation))
        if members[incarnation.memberIndex].incarnation === incarnation {
            members[incarnation.memberIndex].incarnation = nil
        }
        if let agent = incarnation.agent { Task { @Sendable in await agent.requestShutdown() } }
    }

    private func localTime(of incarnation: SimulatedAgentProcess) -> Moment {
        members[incarnation.memberIndex].clock.localTime(atGlobal: now)
    }

    /// Stops the agent gracefully, as systemd does.
    func stopAgent(_ index: Int, startAfter delay: Duration) {
        members[index].isAgentEnabled = false
        members[index].incarnation?.isShutdownRequested = true
        if let agent = members[index].incarnation?.agent { Task { @Sendable in await agent.requestShutdown() } }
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
        guard world.members[member].incarnation != nil else { return }
        world.trace.log(world.now, .member(member), "    log: \(event.message)")
    }
}
