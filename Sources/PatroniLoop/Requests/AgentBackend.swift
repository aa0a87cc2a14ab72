// The agent as the REST API sees it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Forwards requests to the agent, and answers without it what it can.
package struct AgentBackend: APIBackend {
    let agent: Agent
    let parts: Agent.Parts

    package init(agent: Agent, parts: Agent.Parts) {
        self.agent = agent
        self.parts = parts
    }

    private var deadline: Moment { parts.time.now + parts.status.current.settings.retryTimeout }

    /// Goes past the agent: however many clients ask, the loop is not slowed down.
    package func readServer() async -> ServerReading {
        let timeline = parts.status.current.cluster?.leaderMember?.timeline
        return await parts.server.monitor.read(leaderTimeline: timeline, by: parts.time.now + Agent.lookLimit)
    }

    package func tryWriting(_ kind: WriteTrialKind) async -> WriteReport? {
        await parts.server.monitor.probeWrite(kind, by: parts.time.now + kind.limit)
    }

    package func flightLog() async -> FlightLog { await agent.journal.flight }

    package func losses() async -> [LostTail] { await parts.server.lostWAL.losses(by: parts.time.now + .seconds(5)) }

    package func lostChanges() async -> [LostChanges] {
        await parts.server.lostWAL.lostChanges(by: parts.time.now + .seconds(50))
    }

    package func explain(_ setting: String) async -> SettingExplanation? {
        let keeper = await agent.configuration
        let local = await offPool(by: deadline, time: parts.time) { keeper.loader.layers() } ?? nil
        var sources = SettingSources(
            dynamic: keeper.dynamic, file: local?.file ?? keeper.tree, environment: local?.environment ?? [:])
        sources.inUse = keeper.tree
        sources.stored = await agent.cluster?.configuration?.values
        if let parameter = SettingExplanation.parameter(setting) {
            sources.running = await parts.server.configuration.parameter(
                parameter, by: parts.time.now + Agent.lookLimit)
        }
        return SettingExplanation(setting, sources)
    }

    package func readCluster() async throws(StoreFailure) -> Cluster { try await parts.store.readCluster(by: deadline) }

    package func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?) async -> WriteOutcome {
        await parts.store.writeConfiguration(values, ifVersion: ifVersion, by: deadline)
    }

    package func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?) async -> WriteOutcome {
        await parts.store.writeFailover(request, ifVersion: ifVersion, by: deadline)
    }

    package func wakeLoop() { agent.wakeUps.wake(.request) }

    package func reload() { Task { await agent.requestReload() } }

    package func peerStatus(of members: [Member]) async -> [PeerStatus] {
        await parts.members.status(of: members, by: parts.time.now + .seconds(2))
    }

    package func page(_ path: String, of member: Member) async -> JSON? {
        await parts.members.page(path, of: member, by: parts.time.now + .seconds(2))
    }

    package func restart(_ request: RestartRequest) async -> RestartOutcome { await agent.restart(request) }
    package func scheduleRestart(_ request: RestartRequest, at time: ScheduledTime) async -> Bool {
        await agent.schedule(request, at: time)
    }

    package func deleteScheduledRestart() async -> Bool { await agent.unschedule() }

    package func reinitialize(force: Bool, fromLeader: Bool) async -> String? {
        if let why = await agent.reasonToKeepData(force: force, fromLeader: fromLeader) { return why }
        return await agent.reinitialize(force: force, fromLeader: fromLeader)
    }

    package func examine(_ question: UpgradeQuestion) async -> UpgradeReport {
        await agent.rehearseUpgrade(question)
    }

    package func take(_ notice: CitusNotice) async { await agent.take(notice) }
    package func playDead() async -> String? { await agent.playDead() }

    package func failsafe(_ notice: FailsafeNotice) async -> FailsafeAnswer { await agent.takeFailsafe(notice) }
    package func heartbeat(of leader: MemberName, on version: KeyVersion?) async -> HeartbeatAnswer {
        await agent.takeHeartbeat(of: leader, on: version)
    }
    package func farewell(of leader: MemberName) async { await agent.takeFarewell(of: leader) }
    package func heardLeader() async -> MemberName? { await agent.heardLeader }
}
