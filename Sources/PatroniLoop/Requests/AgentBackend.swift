// The REST API's interface to the agent.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Serves REST API requests directly from the DCS, PostgreSQL or the other members if possible, and forwards the rest
/// to the agent.
package struct AgentBackend: APIBackend {
    private let agent: Agent
    private let ports: AgentPorts

    package init(agent: Agent) {
        self.agent = agent
        ports = agent.ports
    }

    private var dcsRequestDeadline: Moment { ports.time.now + ports.status.current.settings.retryTimeout }

    /// Queries the status of PostgreSQL without going through the agent, so that health checks cannot slow down the HA
    /// loop.
    package func readPostgresStatus() async -> ServerStatusQueryResult {
        let timeline = ports.status.current.cluster?.leaderMember?.timeline
        // The login to such a replica can block, and an election must not time out on it.
        let isWaiting = ports.status.current.server.loginRefusal?.isAwaitingSnapshot == true
        return await ports.server.monitor.readStatusForRESTAPI(
            leaderTimeline: timeline, by: ports.time.now + Timeouts.query / (isWaiting ? 8 : 1))
    }

    package func probeWrite(_ kind: WriteProbeKind) async -> WriteReport? {
        await ports.server.monitor.probeWrite(kind, by: ports.time.now + kind.timeout)
    }

    package func checkHealth(_ freshness: Freshness) async -> MemberHealth {
        let members = ports.status.current.cluster?.members.map(\.name) ?? []
        var health = await ports.server.monitor.checkHealth(members: members, freshness)
        if await agent.isConfigurationFileRejected {
            // The error can quote the file, so it appears only in the log.
            let name = ports.status.current.name
            health.problems.append(
                ClusterProblem(
                    .invalidConfigurationFile, on: name,
                    message: "The agent on \(name) could not reload its configuration file, and might fail to restart.",
                    advice: "Correct the error in the agent's log, and reload the agent."))
        }
        return health
    }

    package func checkSource() async -> SourceReport? { await ports.server.monitor.checkSource() }

    package func flightLog() async -> FlightLog { await agent.flightLog }

    package func divergedWALRecords() async -> [DivergedWAL] {
        await ports.server.lostWAL.divergedWALRecords(by: ports.time.now + .seconds(5))
    }

    package func lostTransactions() async -> [LostChanges] {
        await ports.server.lostWAL.lostChanges(by: ports.time.now + .seconds(50))
    }

    package func explain(_ setting: String) async -> SettingExplanation? {
        let keeper = await agent.configuration
        let local =
            await offPool(by: dcsRequestDeadline, time: ports.time) { keeper.loader.fileAndEnvironmentValues() } ?? nil
        var sources = SettingSources(
            dynamic: keeper.dynamic, file: local?.file ?? keeper.localTree, environment: local?.environment ?? [:])
        sources.appliedLocalConfiguration = keeper.localTree
        sources.role = ServerRole(rawValue: ports.status.current.role.rawValue)
        sources.dynamicInDCS = await agent.cluster?.configuration?.values
        if let parameter = SettingExplanation.postgresParameterName(from: setting) {
            sources.runningParameter = await ports.server.configuration.parameter(
                parameter, by: ports.time.now + Timeouts.query)
        }
        return SettingExplanation(setting, sources)
    }

    package func readCluster() async throws(DCSError) -> Cluster {
        try await ports.dcs.readCluster(by: dcsRequestDeadline)
    }

    package func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?) async -> WriteOutcome {
        await ports.dcs.writeConfiguration(values, ifVersion: ifVersion, by: dcsRequestDeadline)
    }

    package func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?) async -> WriteOutcome {
        await ports.dcs.writeFailover(request, ifVersion: ifVersion, by: dcsRequestDeadline)
    }

    package func wakeLoop() { agent.wakeLoop() }

    package func reloadConfiguration() { Task { await agent.requestReload() } }

    package func peerStatus(of members: [Member]) async -> [PeerStatus] {
        await ports.peers.status(of: members, by: ports.time.now + .seconds(2))
    }

    package func fetchJSON(_ path: String, from member: Member) async -> JSON? {
        await ports.peers.fetchJSON(path, from: member, by: ports.time.now + .seconds(2))
    }

    package func restart(_ request: RestartRequest) async -> RestartOutcome { await agent.restart(request) }
    package func shutdownRefusal() async -> String? { await agent.shutdownRefusal }
    package func scheduleRestart(_ request: RestartRequest, at time: ScheduledTime) async -> Bool {
        await agent.scheduleRestart(request, at: time)
    }

    package func deleteScheduledRestart() async -> Bool { await agent.cancelScheduledRestart() }

    package func reinitialize(_ request: ReinitRequest) async -> ReinitRefusal? {
        if let reason = await agent.reasonToKeepData(request) {
            return ReinitRefusal(reason)
        }
        return await agent.reinitialize(request)
    }

    package func checkUpgrade(_ request: UpgradeRequest) async -> PrecheckReport {
        await agent.rehearseUpgrade(request)
    }

    package func respond(to request: MemberRestoreRequest) async -> PrecheckReport { await agent.respond(to: request) }

    package func handle(_ notice: CitusWorkerNotification) async { await agent.handleCitusNotice(notice) }
    package func startFailoverDrill() async -> String? { await agent.startDrill() }

    package func handleFailsafe(_ notice: FailsafeRequest) async -> FailsafeConsent {
        await agent.handleFailsafe(notice)
    }
    package func handle(_ heartbeat: HeartbeatMessage) async
        -> HeartbeatResponse
    {
        await agent.handle(heartbeat)
    }
    package func handleStepDown(of leader: MemberName, leaseID: String?) async {
        await agent.handleStepDown(of: leader, leaseID: leaseID)
    }
    package func run(_ probe: MemberProbe) async -> MemberProbe.Result {
        switch probe {
        case .storage: .init(isStorageWritable: await probeStorage())
        case .agent: .init(agentID: ports.instance.id)
        case .agentAtAddress(let name): .init(agentID: await agent.identifyAgent(atAddressOf: name))
        }
    }

    /// Returns nil if the storage works, but is nearly full, the archive or the DCS is slow, or PostgreSQL ignores reloads. This
    /// member then does not replace a primary early. The requester waits for two seconds.
    private func probeStorage() async -> Bool? {
        let (server, now) = (ports.server, ports.time.now)
        async let isArchiveResponsive = server.archiver.isArchiveResponsive(by: now + .milliseconds(1500))
        async let cluster = try? ports.dcs.readLatestCluster(by: now + .milliseconds(1500))
        async let canReload = server.replication.canReload(by: now + .milliseconds(1500))
        async let hasRoom = server.monitor.hasRoom(by: now + .milliseconds(1500))
        guard await server.monitor.isStorageWritable(by: now + .seconds(1)) else { return false }
        guard await isArchiveResponsive, await cluster != nil, await canReload, await hasRoom else { return nil }
        return true
    }

    package func reachableLeader() async -> MemberName? { await agent.responsiveLeader }
}
