// Every promise can be seen to be broken: a check that can't fail shows nothing.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSimulation
@testable import PatroniSupport

@Suite("Checks") struct ChecksTests {
    private func world(_ change: (inout SimulationPlan) -> Void = { _ in }) -> SimulationWorld {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = [SimulationPlan.MemberPlan(), SimulationPlan.MemberPlan()]
        plan.hasFencer = false
        change(&plan)
        return SimulationWorld(plan, configurationCache: SimulatedConfigurationCache())
    }

    private let alpha = ServerID(0)
    private let beta = ServerID(1)

    /// alpha is a primary, beta a standby of it that streams.
    private func replicate(_ world: SimulationWorld) throws -> Moment {
        var now = world.now
        try world.postgresServers.createDatabase(on: alpha, at: now)
        try world.postgresServers.start(alpha, as: .primary, takes: .zero, at: now)
        now = now + .seconds(1)
        try world.postgresServers.beginBaseBackup(on: beta, at: now)
        try world.postgresServers.finishBaseBackup(on: beta, from: alpha, at: now)
        try world.postgresServers.start(beta, as: .standby(of: alpha), takes: .zero, at: now)
        now = now + .seconds(2)
        world.postgresServers.advance(to: now)
        return now
    }

    @Test("1: two members that write and believe to lead")
    func oneWriter() throws {
        let world = world()
        _ = try replicate(world)
        for index in 0...1 {
            let life = SimulatedAgentProcess(number: index, memberIndex: index)
            life.lease = .held(until: world.members[index].clock.localTime(atGlobal: world.now) + .seconds(10))
            world.agentProcesses.append(life)
            world.members[index].agentProcess = life
        }
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation == nil)
        try world.postgresServers.promote(beta, takes: .zero, at: world.now + .seconds(3))
        world.postgresServers.advance(to: world.now + .seconds(4))
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation?.invariant == .oneWriter)
    }

    @Test("1: two members that write in spite of the fencer")
    func fenced() throws {
        let world = world { $0.hasFencer = true }
        let now = try replicate(world)
        try world.postgresServers.promote(beta, takes: .zero, at: now)
        world.postgresServers.advance(to: now + .seconds(1))
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation?.invariant == .oneWriter)
    }

    @Test("2: a new primary that lacks an acknowledged commit")
    func lostCommit() throws {
        let world = world()
        let now = try replicate(world)
        world.postgresServers.guaranteesDurability = true
        for index in world.members.indices { world.postgresServers.markAsSynchronousLeader(ServerID(index)) }
        world.postgresServers.setLink(from: alpha, to: beta, isOpen: false, latency: .zero, at: now)
        world.postgresServers.setLink(from: beta, to: alpha, isOpen: false, latency: .zero, at: now)
        _ = world.postgresServers.commit(on: alpha, at: now + .seconds(1))
        world.postgresServers.kill(alpha, at: now + .seconds(2))
        try world.postgresServers.promote(beta, takes: .zero, at: now + .seconds(3))
        world.postgresServers.advance(to: now + .seconds(4))
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation?.invariant == .noLostCommits)
    }

    @Test("3: a new primary whose log is not the recorded history's")
    func fork() throws {
        let world = world()
        let now = try replicate(world)
        let session = world.dcs.grantSession(.seconds(30), at: now)
        world.postgresServers.kill(alpha, at: now)
        try world.postgresServers.promote(beta, takes: .zero, at: now)
        world.postgresServers.advance(to: now + .seconds(1))
        world.mutateDCS { $0.put(ClusterKey.leader, "beta", session: session) }
        let history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchpoint: LSN(1), reason: "")])
        world.mutateDCS { $0.put(ClusterKey.history, history.json.text()) }
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation == nil)
        world.postgresServers.kill(beta, at: now + .seconds(2))
        try world.postgresServers.start(alpha, as: .standby(of: nil), takes: .zero, at: now + .seconds(3))
        try world.postgresServers.promote(alpha, takes: .zero, at: now + .seconds(4))
        world.postgresServers.advance(to: now + .seconds(5))
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation?.invariant == .noTimelineForks)
    }

    @Test("4: a cluster that nobody leads after all faults have ended")
    func healing() {
        let world = world()
        world.invariantChecker.checkFinalState(world)
        #expect(world.violation?.invariant == .clusterRecovers)
    }

    @Test("5: a promotion in maintenance mode")
    func pause() throws {
        let world = world()
        var settings = ClusterSettings()
        settings.isPaused = true
        let now = Observation(
            now: world.now, wallTime: WallTime(secondsSince1970: 0), me: "alpha", settings: settings,
            dcs: .cluster(Cluster()), dataDirectory: .empty, server: .stopped)
        let verdict = RuleVerdict(
            decision: .act(.startJob(.promote), because: .promotedWhileHoldingLock), ruleName: "a/b")
        DecisionInvariants.check(
            world, SimulatedAgentProcess(number: 0, memberIndex: 0), verdict, DecisionCycle(now, RuleState()))
        #expect(world.violation?.invariant == .maintenanceModeRespected)
    }

    @Test(arguments: [false, true])
    func `18: a leader steps down for a replica on an older timeline`(isOutdated: Bool) throws {
        let world = world()
        _ = try replicate(world)
        var cluster = Cluster()
        let row = TimelineHistory.Row(timeline: Timeline(1), switchpoint: LSN(1), reason: "")
        cluster.history = TimelineHistory(rows: isOutdated ? [row] : [])
        let observation = Observation(
            now: world.now, wallTime: WallTime(secondsSince1970: 0), me: "alpha", settings: ClusterSettings(),
            dcs: .cluster(cluster), dataDirectory: .empty, server: .stopped)
        let verdict = RuleVerdict(
            decision: .act(.startJob(.demote(.immediate)), because: .stoppedToFailOver), ruleName: "a/b")
        DecisionInvariants.check(
            world, SimulatedAgentProcess(number: 0, memberIndex: 0), verdict, DecisionCycle(observation, RuleState()))
        #expect(world.violation?.invariant == (isOutdated ? .failoverHasCandidate : nil))
    }

    @Test("6: a sync key that contradicts itself, a history out of order, another identity")
    func keys() throws {
        let first = world()
        first.mutateDCS { $0.put(ClusterKey.sync, SyncState(leader: "alpha", standbys: ["alpha"]).json.text()) }
        #expect(first.violation?.invariant == .consistentDCSKeys)
        let second = world()
        let row = TimelineHistory.Row(timeline: Timeline(1), switchpoint: LSN(1), reason: "")
        second.mutateDCS { $0.put(ClusterKey.history, TimelineHistory(rows: [row, row]).json.text()) }
        #expect(second.violation?.invariant == .consistentDCSKeys)
        let third = world()
        for text in ["7000000000000000001", "7000000000000000002"] {
            third.mutateDCS { $0.put(ClusterKey.initialize, text) }
        }
        #expect(third.violation?.invariant == .consistentDCSKeys)
    }

    @Test("8: a standby leader releases its lock when its cluster is promoted", arguments: [true, false])
    func standbyLeader(hasLease: Bool) throws {
        let world = world()
        _ = try replicate(world)
        let life = SimulatedAgentProcess(number: 0, memberIndex: 1)
        if hasLease { life.lease = .held(until: world.members[1].clock.localTime(atGlobal: world.now) + .seconds(300)) }
        world.members[1].agentProcess = life
        let configuration: JSONObject = ["standby_cluster": .object(RemoteSite.standbyClusterSection)]
        world.mutateDCS { $0.put(ClusterKey.configuration, configuration.text()) }
        let session = world.dcs.grantSession(.seconds(300), at: world.now)
        world.mutateDCS { $0.put(ClusterKey.leader, "beta", session: session) }
        world.advanceTime(.seconds(30))
        world.promoteCluster()
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation == nil)
        world.mutateDCS { $0.deleteLeaderKey(ifHeldBy: "beta") }
        world.invariantChecker.checkAfterStep(world)
        #expect(world.violation?.invariant == (hasLease ? .standbyLeaderGetsPromoted : nil))
    }
}
