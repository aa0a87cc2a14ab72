// Invariant 22: if `patronictl why` promises a promotion after the leader's node has failed, that promotion happens.

import PatroniAssessment
import PatroniClusterModel
import PatroniLoop
import PatroniPorts
import PatroniSupport

struct PromisedPromotionCheck {
    /// A promise is void when any of this changes.
    private struct Circumstances: Equatable {
        var agents: [Int?]
        var serverStarts: [Int?]
        var configuration: KeyVersion?
    }

    private struct Promise {
        var leader: MemberName
        var candidates: [MemberName]
        var madeAt: Moment
    }

    private var nextCheck = Moment(nanoseconds: 0)
    private var unchanged: (circumstances: Circumstances, since: Moment)?
    private var promise: Promise?

    mutating func checkAfterStep(_ world: SimulationWorld) {
        guard world.now >= nextCheck else { return }
        nextCheck = world.now + .seconds(1)
        guard let circumstances = Self.circumstances(in: world),
            let settings = world.members.lazy.compactMap(\.agentProcess).first?.clusterSettings
        else { return (unchanged, promise) = (nil, nil) }
        if circumstances != unchanged?.circumstances { (unchanged, promise) = ((circumstances, world.now), nil) }
        guard let leader = world.dcs.cluster.leaderName else {
            // The longest wait of an election is for the promises of failsafe mode and for quorum standbys to disconnect.
            guard let promise, world.now - promise.madeAt > max(settings.ttl, .seconds(60)) + settings.ttl else {
                return
            }
            return world.recordViolation(
                .promisedPromotionHappens, "\(promise.candidates) should have replaced \(promise.leader), but none has")
        }
        promise = nil
        // The published statuses are up to one cycle old.
        guard let since = unchanged?.since, world.now - since > settings.loopWait + .seconds(3),
            let member = world.members.first(where: { $0.name == leader }), member.agentProcess == nil,
            world.postgresServers[ServerID(member.index)].phase == .stopped
        else { return }
        let assessment = Assessment(Self.facts(in: world, settings))
        guard assessment.isFailoverExpected else { return }
        promise = Promise(leader: leader, candidates: assessment.failoverCandidates.map(\.name), madeAt: world.now)
    }

    /// Returns nil unless a node is down, and no other kind of fault or operation is active.
    private static func circumstances(in world: SimulationWorld) -> Circumstances? {
        guard world.members.contains(where: { $0.agentDownCount > 0 }), !world.dcsFaults.isAnyActive,
            world.standbyCluster == nil,
            case let running = world.members.filter({ $0.agentProcess != nil }),
            world.network.isHealthy(between: running.map { .member($0.index) } + [.dcs])
        else { return nil }
        let isCalm = world.members.allSatisfy { member in
            let server = world.postgresServers[ServerID(member.index)]
            guard let agent = member.agentProcess else { return server.phase == .stopped }
            return !agent.isFrozen && !agent.isShutdownRequested && !agent.isInMaintenanceMode
                && agent.operatorJobCount == 0 && !member.isDiskStalled && member.loginFaultCount == 0
                && !server.isFrozen && !member.reachesOtherCluster && !member.isReservedForClone
        }
        guard isCalm, case let cluster = world.dcs.cluster, cluster.failover == nil, cluster.plansInProgress.isEmpty
        else { return nil }
        return Circumstances(
            agents: world.members.map { $0.agentProcess?.number },
            serverStarts: world.members.indices.map { index in
                let server = world.postgresServers[ServerID(index)]
                return server.phase == .stopped ? nil : server.startCount
            }, configuration: cluster.configuration?.version)
    }

    /// Returns what `patronictl` would collect, except for the members' own diagnoses.
    private static func facts(in world: SimulationWorld, _ settings: ClusterSettings) -> ClusterFacts {
        var facts = ClusterFacts(
            scope: "model", cluster: world.dcs.cluster, settings: settings,
            observedAt: world.members[0].clock.wallTime(atGlobal: world.now))
        if world.plan.injectedBug == .promisesWithoutQuorum { facts.cluster.sync.quorum = 0 }
        for member in world.members where !member.isReservedForClone {
            let page = member.agentProcess?.agent.map {
                StatusPage.json($0.ports.status.current, now: member.clock.localTime(atGlobal: world.now))
            }
            facts.responses[member.name] = MemberResponse(
                status: page.map { .reachable(.object($0)) } ?? .unreachable("no response"))
        }
        return facts
    }
}
