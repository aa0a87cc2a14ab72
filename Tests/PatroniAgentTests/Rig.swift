// One cluster in one process: real agents, a real embedded store, model servers.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

struct RigFailure: Error { var text: String }

/// A member with everything the agent touches.
struct RigMember: Sendable {
    let agent: Agent
    let server: ModelServer
    let store: UnreliableStore
    let callbacks: HeardCallbacks
    let status: StatusHolder

    var probe: AgentProbe { AgentProbe(agent) }
}

/// The ports and the configuration of a member.
struct RigNode: Sendable {
    let ports: AgentPorts
    let configuration: LayeredConfiguration
    let server: ModelServer
    let store: UnreliableStore
    let callbacks: HeardCallbacks

    /// Creates the member's components without an agent. They run on the caller's actor.
    func components(leaseGuard: any LeaseGuard = NoLeaseGuard(), peers: (any PeerClient)? = nil) -> LoopComponents {
        var ports = ports
        ports.peers = peers ?? ports.peers
        ports.leaseGuard = leaseGuard
        return LoopComponents(ports: ports, configuration: configuration, wakeUp: WakeUpSignal())
    }
}

final class Rig: Sendable {
    let world = World()
    let time = VirtualTime.current
    private let directory: String
    private let viewer: any DCSClient

    init() async throws {
        guard let made = mkdtemp(strdup("/tmp/agent-XXXXXX")) else { throw RigFailure(text: "no directory") }
        directory = String(cString: made)
        free(made)
        let loaded = try Self.loader("viewer", directory).load()
        let keeper = try LayeredConfiguration(loader: Self.loader("viewer", directory), loaded: loaded, at: .current)
        viewer = try DCSFactory.make(
            configuration: keeper.local, isControlClient: true, time: time, logger: Self.logger)
    }

    deinit {
        try? FileTree.remove(FilePath(directory))
    }

    func data(_ name: MemberName) -> String { "\(directory)/\(name)" }

    private static var logger: Logger {
        var logger = Logger(label: "test")
        logger.logLevel = EnvironmentVariables.value("AGENT_TEST_LOG") == nil ? .critical : .info
        return logger
    }

    private static func loader(
        _ name: MemberName, _ directory: String, dcs: String = "", bootstrap: String = "",
        tags: String = "{}"
    ) -> ConfigurationLoader {
        let text = """
            {"scope": "model", "name": "\(name)", "tags": \(tags),
             "restapi": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1"},
             "embedded": {"path": "\(directory)/store.db"},
             "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 6\(dcs)}\(bootstrap)},
             "postgresql": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1",
                            "data_dir": "\(directory)/\(name)", "pgpass": "\(directory)/pgpass",
                            "authentication": {"superuser": {"username": "postgres"},
                                               "replication": {"username": "replicator"}}}}
            """
        return ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": text])
    }

    /// A member whose agent is not running yet.
    /// `dcs`: more of the cluster's first settings, with a comma before them; `bootstrap`: more of how it begins.
    func member(
        _ name: MemberName, dcs: String = "", bootstrap: String = "", recorder: any FlightRecording = NoFlightRecord(),
        leaseGuard: any LeaseGuard = NoLeaseGuard(), citus: CitusDependencies? = nil,
        tags: String = "{}"
    ) async throws -> RigMember {
        let node = try await node(name, dcs: dcs, bootstrap: bootstrap, tags: tags)
        var ports = node.ports
        ports.flightRecorder = recorder
        ports.leaseGuard = leaseGuard
        ports.citus = citus
        let agent = Agent(ports: ports, configuration: node.configuration)
        world.add(agent, as: name)
        return RigMember(
            agent: agent, server: node.server, store: node.store, callbacks: node.callbacks, status: ports.status)
    }

    /// Creates the ports and the configuration of a member, without an agent.
    func node(_ name: MemberName, dcs: String = "", bootstrap: String = "", tags: String = "{}")
        async throws
        -> RigNode
    {
        let loader = Self.loader(name, directory, dcs: dcs, bootstrap: bootstrap, tags: tags)
        mkdir(data(name), 0o700)
        let keeper = try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current)
        let server = ModelServer(name, world)
        let store = UnreliableStore(
            try DCSFactory.make(configuration: keeper.local, isControlClient: false, time: time, logger: Self.logger),
            beside: server)
        let settings = keeper.cluster
        await store.apply(
            DCSTimings(ttl: settings.ttl, loopWait: settings.loopWait, retryTimeout: settings.retryTimeout))
        let callbacks = HeardCallbacks()
        let status = StatusHolder(
            StatusSnapshot(
                name: name, scope: "model", patroniVersion: "0", serverObservedAt: time.now, nextCycleDueAt: time.now))
        let ports = AgentPorts(
            time: time, dcs: store, server: ManagedServer(server), peers: ModelPeers(world: world),
            callbacks: callbacks,
            logger: Self.logger, status: status, host: SystemHost(time: time))
        return RigNode(ports: ports, configuration: keeper, server: server, store: store, callbacks: callbacks)
    }

    func cluster() async throws -> Cluster { try await viewer.readCluster(by: time.now + .seconds(20)) }
    var leader: MemberName? { get async throws { try await cluster().leader?.name } }

    func ask(_ request: FailoverRequest) async {
        _ = await viewer.writeFailover(request, ifVersion: nil, by: time.now + .seconds(20))
    }

    /// On top of what somebody else writes at the same time.
    func configure(_ values: JSONObject) async throws {
        var outcome = WriteOutcome.conflict
        for _ in 0..<20 where !outcome.isWritten {
            let stored = try await cluster().configuration
            var all = stored?.values ?? [:]
            all.apply(patch: values)
            outcome = await viewer.writeConfiguration(all, ifVersion: stored?.version, by: time.now + .seconds(20))
        }
        #expect(outcome.isWritten)
    }

    /// Polls `condition` at short intervals, which cost no real time.
    func eventually(
        _ what: String, within limit: Duration = .seconds(100), file: String = #fileID, line: Int = #line,
        _ condition: () async throws -> Bool
    ) async throws {
        try await TestSupport.eventually(
            what, within: limit, every: .milliseconds(50), file: file, line: line, condition)
    }

    /// Runs the members' agents while `body` lasts, then ends them.
    @discardableResult
    func running(_ members: RigMember..., body: () async throws -> Void) async throws -> [AgentExit] {
        var tasks: [Task<AgentExit, Never>] = []
        for member in members {
            // The first one makes the cluster, so that no other does.
            if !tasks.isEmpty {
                try await eventually("there is a cluster") { try await cluster().initialize.systemIdentifier != nil }
            }
            tasks.append(Task { await member.agent.run() })
        }
        let result: Result<Void, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        for member in members {
            member.store.line = .healthy
            await member.server.trouble { $0 = Troubles() }
            await member.agent.requestShutdown()
        }
        var ends: [AgentExit] = []
        for task in tasks { ends.append(await task.value) }
        for member in members { await member.store.close() }
        try result.get()
        return ends
    }

    /// alpha leads, beta follows.
    func settled(_ alpha: RigMember, _ beta: RigMember) async throws {
        try await eventually("alpha leads and beta streams") {
            let cluster = try await cluster()
            // The leader's first turns have put the first settings in place.
            return cluster.leader?.name == "alpha" && cluster.member("alpha")?.role == .primary
                && cluster.configuration != nil
                && cluster.member("beta")?.replicationState == "streaming"
        }
    }
}
