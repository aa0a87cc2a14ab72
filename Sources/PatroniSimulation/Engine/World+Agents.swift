// Starts, crashes and stops simulated agents.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniLoop
import PatroniPorts
import PatroniSupport

extension World {
    func startAgent(_ index: Int) {
        guard members[index].life == nil, members[index].reasonsToBeDown == 0, members[index].isWanted,
            let keeper = keeper(of: index)
        else { return }
        let life = Incarnation(number: lives.count, member: index)
        lives.append(life)
        members[index].life = life
        life.isFrozen = members[index].reasonsToBeFrozen > 0
        life.isPaused = members[index].wasPaused
        let settings = keeper.cluster
        let time = SimulatedTime(world: self, life: life.number)
        let first = StatusSnapshot(
            name: members[index].name, scope: "model", version: "0", serverSeen: time.now, settings: settings,
            nextTurn: time.now + settings.loopWait)
        let store = makeStore(life, StoreTimings(settings))
        let server = SimulatedServer(world: self, life: life.number)
        var ports = AgentPorts(
            time: time, dcs: store, server: ManagedServer(server),
            peers: SimulatedPeers(world: self, life: life.number), callbacks: SimulatedCallbacks(),
            logger: logger(index), status: StatusHolder(first),
            host: SimulatedHost(world: self, life: life.number))
        ports.witness = Witness(world: self, life: life.number)
        ports.rules = plan.rules
        ports.instance = AgentInstance(
            id: "\(life.number)", origin: "\(index).\(members[index].boots)", since: time.wallTime)
        ports.leaseGuard = SimulatedGuard(world: self, life: life.number)
        if let spoil = plan.spoil {
            ports.dcs = SpoiledStore(inner: store, world: self, life: life.number, spoil: spoil)
            ports.server = SpoiledServer(inner: server, spoil: spoil).managedServer
        }
        let agent = Agent(ports: ports, configuration: keeper)
        life.use(agent)
        trace.note(now, .member(index), "agent starts")
        trace.say(now, .member(index), "the agent starts")
        Task { @Sendable [number = life.number] in
            do throws(StartFailure) {
                if try await agent.connect() { ended(number, await agent.run()) } else { ended(number, .requested) }
            } catch { ended(number, .halted(error.description)) }
        }
    }

    /// Handles an agent that has exited by itself.
    private func ended(_ number: Int, _ end: AgentExit) {
        let life = lives[number]
        guard !life.isDead else { return }
        trace.note(now, .member(life.member), "agent ended")
        trace.say(now, .member(life.member), "the agent has ended: \(end.traceText)")
        if case .halted = end { statistics.halts += 1 }
        life.die(at: localTime(of: life))
        members[life.member].life = nil
        // The service manager restarts the agent, unless the operator has stopped it.
        switch end {
        case .halted: after(.seconds(20)) { self.startAgent(life.member) }
        case .requested: after(.milliseconds(100)) { self.startAgent(life.member) }
        }
    }

    /// Simulates SIGKILL. The agent's child processes keep running, and nothing that it sends is received any more.
    func kill(_ life: Incarnation) {
        guard !life.isDead else { return }
        trace.note(now, .member(life.member), "agent dies")
        trace.say(now, .member(life.member), "the agent dies")
        life.die(at: localTime(of: life))
        if members[life.member].life === life { members[life.member].life = nil }
        if let agent = life.agent { Task { @Sendable in await agent.requestShutdown() } }
    }

    private func localTime(of life: Incarnation) -> Moment { members[life.member].clock.local(now) }

    /// Stops the agent gracefully, as systemd does.
    func stopAgent(_ index: Int, startAfter delay: Duration) {
        members[index].isWanted = false
        members[index].life?.isAskedToEnd = true
        if let agent = members[index].life?.agent { Task { @Sendable in await agent.requestShutdown() } }
        after(delay) {
            self.members[index].isWanted = true
            self.startAgent(index)
        }
    }

    func logger(_ index: Int) -> Logger {
        guard trace.tell != nil else { return Self.silent }
        var logger = Logger(label: "simulation") { _ in StoryLog(world: self, member: index) }
        logger.logLevel = .info
        return logger
    }

    private static let silent: Logger = {
        var logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }
        logger.logLevel = .critical
        return logger
    }()
}

/// Forwards the agent's log messages to the trace.
struct StoryLog: LogHandler {
    let world: World
    let member: Int
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        guard world.members[member].life != nil else { return }
        world.trace.say(world.now, .member(member), "    log: \(event.message)")
    }
}
