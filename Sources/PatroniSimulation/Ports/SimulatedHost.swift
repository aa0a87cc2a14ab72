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
    let life: Int

    /// Returns the member's local configuration with the current tags.
    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration {
        let own = world.lives[life]
        await world.pass(own, .milliseconds(2))
        let member = world.members[own.member]
        return LocalConfiguration(values: world.blueprints.tree(world.plan, member.configuredAs, tags: member.tags))
    }

    func remember(_ copy: ConfigurationKeeper.Copy, by deadline: Moment, time: any TimeSource) async -> String? {
        await write { $0.rememberedConfiguration = (try? JSON.parse(copy.text))?.object }
    }

    func keep(
        _ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write { $0.seal = seal }
    }

    func keptSeal(of member: MemberName, in directory: FilePath) async -> Seal? {
        world.members[world.lives[life].member].seal
    }

    func noteOthers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> String? {
        await write { $0.hasHadOthers = true }
    }

    func hasHadOthers(in directory: FilePath) async -> Bool { world.members[world.lives[life].member].hasHadOthers }

    /// Persists the lease for the next agent, on the member's own clock.
    func keep(_ note: LeaseNote?, in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> Bool {
        let own = world.lives[life]
        if own.isDead || world.members[own.member].isDiskStalled { return false }
        world.members[own.member].leaseNote = note
        return true
    }

    func keptLease(of member: MemberName, in directory: FilePath) async -> LeaseNote? {
        world.members[world.lives[life].member].leaseNote
    }

    // The simulator does not model log files, a service manager or credentials.
    func configureLog(_ options: LogOptions) {}
    var logBacklog: LogBacklog { LogBacklog() }
    func enter(_ phase: ServicePhase) {}
    func renewLogins(_ configuration: AgentConfiguration) {}

    /// Simulates writing a file in the data directory. Returns an error message on failure.
    private func write(_ change: (inout SimulatedMember) -> Void) async -> String? {
        let own = world.lives[life]
        await world.pass(own, .milliseconds(3))
        if own.isDead { return "the agent is gone" }
        if world.members[own.member].isDiskStalled { return "the disk does not answer" }
        change(&world.members[own.member])
        return nil
    }
}

/// Callbacks that do nothing.
struct SimulatedCallbacks: RoleCallbacks {
    func started(as role: MemberRole) async {}
    func stopped(as role: MemberRole) async {}
    func restarted(as role: MemberRole) async {}
    func reloaded(as role: MemberRole) async {}
    func roleChanged(to role: MemberRole) async {}
    func drain() async {}
    func runPrePromote() async -> String? { nil }
}

/// Records the agent's decisions and its view of the lease.
struct Witness: AgentWitness {
    let world: World
    let life: Int

    func decided(_ verdict: Verdict, in turn: Turn) {
        let own = world.lives[life]
        guard !own.isDead else { return }
        own.firstDecision = own.firstDecision ?? world.now
        own.isPaused = turn.observation.settings.isPaused
        world.members[own.member].wasPaused = own.isPaused
        if verdict.decision.isEndOfTurn { world.statistics.turns += 1 }
        world.trace.note(world.now, .member(own.member), named: verdict.rule)
        world.checks.decided(world, own, verdict, turn)
        if world.trace.tell != nil { tell(verdict, own, turn) }
    }

    private func tell(_ verdict: Verdict, _ own: Incarnation, _ turn: Turn) {
        let isNews = world.members[own.member].lastRule != verdict.rule
        if case .act(.renewLeaderKey, _) = verdict.decision { return }
        if verdict.decision.isEndOfTurn { world.members[own.member].lastRule = verdict.rule }
        guard isNews else { return }
        let text =
            switch verdict.decision {
            case .ask(let question): "asks: \(question.traceText)"
            case .act(let action, let reason): "\(action.words): \(reason.text(turn.observation.me))"
            case .settled(let reason, _): reason.text(turn.observation.me)
            case .halt(let reason), .withdraw(let reason): "HALT: \(reason.text(turn.observation.me))"
            }
        world.trace.say(world.now, .member(own.member), "[\(verdict.rule)] \(text)")
    }

    func believes(in lease: Lease) {
        let own = world.lives[life]
        guard !own.isDead else { return }
        own.lease = lease
    }
}

extension Decision {
    var isEndOfTurn: Bool {
        switch self {
        case .settled, .halt, .withdraw: true
        case .ask, .act: false
        }
    }
}
