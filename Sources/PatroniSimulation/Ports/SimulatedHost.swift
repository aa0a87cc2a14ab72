// The files, callbacks and decision observer of a simulated agent.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

struct SimulatedHost: AgentHost {
    let world: SimulationWorld
    let agentProcessID: Int

    /// Returns the member's local configuration with the current tags.
    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration {
        let own = world.agentProcesses[agentProcessID]
        await world.suspend(own, .milliseconds(2))
        let member = world.members[own.memberIndex]
        return LocalConfiguration(
            values: world.configurationCache.localConfigurationValues(
                world.plan, member.configurationOwnerIndex, tags: member.tags, apiPort: member.apiPort))
    }

    func saveDynamicConfiguration(
        _ copy: LayeredConfiguration.DynamicConfigurationCopy, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write { $0.savedConfiguration = (try? JSON.parse(copy.text))?.object }
    }

    func save(
        _ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write { $0.seal = seal }
    }

    func loadSeal(of member: MemberName, in directory: FilePath) async -> Seal? {
        world.members[world.agentProcesses[agentProcessID].memberIndex].seal
    }

    func saveLastSeenDCSState(_ text: String, in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    {
        await write { $0.lastSeenDCSState = text }
    }

    func loadLastSeenDCSState(of owner: String, in directory: FilePath) async -> LastSeenDCSState? {
        world.members[world.agentProcesses[agentProcessID].memberIndex].lastSeenDCSState.flatMap {
            try? LastSeenDCSState($0, of: owner)
        }
    }

    func recordClusterHasHadOtherMembers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    {
        await write { $0.hasHadOtherMembers = true }
    }

    func hasHadOtherMembers(in directory: FilePath) async -> Bool {
        world.members[world.agentProcesses[agentProcessID].memberIndex].hasHadOtherMembers
    }

    func recordExitWithoutPromise(of member: MemberName, in directory: FilePath) async {
        let own = world.agentProcesses[agentProcessID]
        if own.isDead || world.members[own.memberIndex].isDiskStalled { return }
        world.members[own.memberIndex].exitWithoutPromise = member
    }

    func takeRecordOfExitWithoutPromise(of member: MemberName, in directory: FilePath) async -> Bool {
        world.members[world.agentProcesses[agentProcessID].memberIndex].exitWithoutPromise.take() == member
    }

    /// Persists the lease for the next agent, on the member's own clock.
    func save(_ note: PersistedLease?, in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> Bool
    {
        let own = world.agentProcesses[agentProcessID]
        if own.isDead || world.members[own.memberIndex].isDiskStalled { return false }
        world.members[own.memberIndex].persistedLease = note
        return true
    }

    func loadLease(of member: MemberName, in directory: FilePath) async -> PersistedLease? {
        world.members[world.agentProcesses[agentProcessID].memberIndex].persistedLease
    }

    // The simulator does not model log files, a service manager or credentials.
    func configureLog(_ options: LogOptions) {}
    var logBacklog: LogBacklog { LogBacklog() }
    func notifyServiceManager(of phase: ServicePhase) {}
    func updateCredentials(_ configuration: AgentConfiguration) {}

    /// Simulates writing a file in the data directory. Returns an error message on failure.
    private func write(_ change: (inout SimulatedMember) -> Void) async -> String? {
        let own = world.agentProcesses[agentProcessID]
        await world.suspend(own, .milliseconds(3))
        if own.isDead { return "the agent is gone" }
        if world.members[own.memberIndex].isDiskStalled { return "the disk does not answer" }
        change(&world.members[own.memberIndex])
        return nil
    }
}

/// Callbacks that do nothing.
struct SimulatedCallbacks: RoleCallbacks {
    func didStart(as role: MemberRole) async {}
    func didStop(as role: MemberRole) async {}
    func didRestart(as role: MemberRole) async {}
    func didReload(as role: MemberRole) async {}
    func didChangeRole(to role: MemberRole) async {}
    func waitForCallbacks() async {}
    func runPrePromote() async -> String? { nil }
}

/// Records the agent's decisions and its view of the lease.
struct SimulatedAgentObserver: AgentObserver {
    let world: SimulationWorld
    let agentProcessID: Int

    func didDecide(_ verdict: RuleVerdict, in cycle: DecisionCycle) {
        let own = world.agentProcesses[agentProcessID]
        guard !own.isDead else { return }
        own.firstDecisionTime = own.firstDecisionTime ?? world.now
        own.isInMaintenanceMode = cycle.observation.settings.isPaused
        world.members[own.memberIndex].wasInMaintenanceMode = own.isInMaintenanceMode
        if case .cluster(let cluster) = cycle.observation.dcs { own.lastObservedCluster = cluster }
        if verdict.decision.isEndOfCycle { world.statistics.haCycleCount += 1 }
        world.trace.addToHash(world.now, .member(own.memberIndex), named: verdict.ruleName)
        DecisionInvariants.check(world, own, verdict, cycle)
        if world.trace.output != nil { logDecision(verdict, own, cycle) }
    }

    private func logDecision(_ verdict: RuleVerdict, _ own: SimulatedAgentProcess, _ cycle: DecisionCycle) {
        let isNewRule = world.members[own.memberIndex].lastDecisionRuleName != verdict.ruleName
        if case .act(.renewLeaderLock, _) = verdict.decision { return }
        if verdict.decision.isEndOfCycle { world.members[own.memberIndex].lastDecisionRuleName = verdict.ruleName }
        guard isNewRule else { return }
        let text =
            switch verdict.decision {
            case .fetch(let request): "asks: \(request.traceText)"
            case .act(let action, let reason): "\(action.text): \(reason.logLine(for: cycle.observation.me))"
            case .endCycle(let reason, _): reason.logLine(for: cycle.observation.me)
            case .exitAgent(let reason), .exitLeavingPostgresUntouched(let reason):
                "HALT: \(reason.logLine(for: cycle.observation.me))"
            }
        world.trace.log(world.now, .member(own.memberIndex), "[\(verdict.ruleName)] \(text)")
    }

    func didUpdateLease(to lease: Lease) {
        let own = world.agentProcesses[agentProcessID]
        guard !own.isDead else { return }
        own.lease = lease
    }
}

extension Decision {
    var isEndOfCycle: Bool {
        switch self {
        case .endCycle, .exitAgent, .exitLeavingPostgresUntouched: true
        case .fetch, .act: false
        }
    }
}
