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
    let world: World
    let incarnationID: Int

    /// Returns the member's local configuration with the current tags.
    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration {
        let own = world.incarnations[incarnationID]
        await world.suspend(own, .milliseconds(2))
        let member = world.members[own.member]
        return LocalConfiguration(
            values: world.configurations.localConfigurationValues(world.plan, member.configuredAs, tags: member.tags))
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
        world.members[world.incarnations[incarnationID].member].seal
    }

    func recordOtherMembers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> String? {
        await write { $0.hasHadOtherMembers = true }
    }

    func hasHadOtherMembers(in directory: FilePath) async -> Bool {
        world.members[world.incarnations[incarnationID].member].hasHadOtherMembers
    }

    /// Persists the lease for the next agent, on the member's own clock.
    func save(_ note: PersistedLease?, in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> Bool
    {
        let own = world.incarnations[incarnationID]
        if own.isDead || world.members[own.member].isDiskStalled { return false }
        world.members[own.member].persistedLease = note
        return true
    }

    func loadLease(of member: MemberName, in directory: FilePath) async -> PersistedLease? {
        world.members[world.incarnations[incarnationID].member].persistedLease
    }

    // The simulator does not model log files, a service manager or credentials.
    func configureLog(_ options: LogOptions) {}
    var logBacklog: LogBacklog { LogBacklog() }
    func enter(_ phase: ServicePhase) {}
    func updateCredentials(_ configuration: AgentConfiguration) {}

    /// Simulates writing a file in the data directory. Returns an error message on failure.
    private func write(_ change: (inout SimulatedMember) -> Void) async -> String? {
        let own = world.incarnations[incarnationID]
        await world.suspend(own, .milliseconds(3))
        if own.isDead { return "the agent is gone" }
        if world.members[own.member].isDiskStalled { return "the disk does not answer" }
        change(&world.members[own.member])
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
    let world: World
    let incarnationID: Int

    func didDecide(_ verdict: RuleVerdict, in cycle: DecisionCycle) {
        let own = world.incarnations[incarnationID]
        guard !own.isDead else { return }
        own.firstDecision = own.firstDecision ?? world.now
        own.isPaused = cycle.observation.settings.isPaused
        world.members[own.member].wasPaused = own.isPaused
        if verdict.decision.isEndOfCycle { world.statistics.cycles += 1 }
        world.trace.record(world.now, .member(own.member), named: verdict.rule)
        world.checks.checkDecision(world, own, verdict, cycle)
        if world.trace.output != nil { logDecision(verdict, own, cycle) }
    }

    private func logDecision(_ verdict: RuleVerdict, _ own: Incarnation, _ cycle: DecisionCycle) {
        let isNewRule = world.members[own.member].lastRule != verdict.rule
        if case .act(.renewLeaderLock, _) = verdict.decision { return }
        if verdict.decision.isEndOfCycle { world.members[own.member].lastRule = verdict.rule }
        guard isNewRule else { return }
        let text =
            switch verdict.decision {
            case .fetch(let request): "asks: \(request.traceText)"
            case .act(let action, let reason): "\(action.text): \(reason.text(cycle.observation.me))"
            case .settled(let reason, _): reason.text(cycle.observation.me)
            case .halt(let reason), .withdraw(let reason): "HALT: \(reason.text(cycle.observation.me))"
            }
        world.trace.log(world.now, .member(own.member), "[\(verdict.rule)] \(text)")
    }

    func didUpdateLease(to lease: Lease) {
        let own = world.incarnations[incarnationID]
        guard !own.isDead else { return }
        own.lease = lease
    }
}

extension Decision {
    var isEndOfCycle: Bool {
        switch self {
        case .settled, .halt, .withdraw: true
        case .fetch, .act: false
        }
    }
}
