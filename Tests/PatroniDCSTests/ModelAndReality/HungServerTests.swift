// One of the store's servers hangs and answers for itself: what the leader that uses it believes. The suite EdgeStore of
// the cluster tests has the same with real servers.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCSCore
@testable import PatroniSimulation

@Suite("A store's server that hangs", .fewAtATime) struct HungServerTests {
    /// A leader, a ttl of 30 s, and the server that it uses hangs.
    private struct Bench {
        let world: SimulationWorld
        let store: PathBasedDCSClient

        init(led: Bool, spoil: InjectedBug? = nil) {
            var plan = SimulationPlan(seed: 1, mode: .noFaults)
            plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
            plan.injectedBug = spoil
            world = SimulationWorld(plan, configurationCache: SimulatedConfigurationCache())
            store = world.openDCS(0, ttl: .seconds(30), loopWait: .seconds(10))
            let store = store
            let end = soon
            _ = world.runUntilComplete { _ = try? await store.readCluster(by: end) }
            let won = world.runUntilComplete { await store.acquireLeader(by: end) }
            #expect(won?.isHeld == true)
            world.advanceTime(.seconds(1))
            let kept = renew()
            #expect(kept?.isHeld == true)
            world.setDCSServerHung(
                .hungDCSServer(ofLeader: true, led: led), usedByLeader: true, wasRaftLeader: led, isOn: true)
        }

        private var soon: Moment { world.members[0].clock.localTime(atGlobal: world.now) + .seconds(10) }

        func renew() -> LeaderLockResponse? {
            let (store, end) = (store, soon)
            return world.runUntilComplete { await store.renewLeader(by: end) }
        }

        func renewForTwoMinutes() -> LeaderLockResponse? {
            var last: LeaderLockResponse?
            for _ in 0..<12 {
                world.advanceTime(.seconds(10))
                last = renew()
            }
            return last
        }
    }

    @Test(arguments: [true, false]) func `the key lives on with the others`(led: Bool) {
        let bench = Bench(led: led)
        #expect(bench.renewForTwoMinutes()?.isHeld == true)
        #expect(bench.world.dcs.cluster.leader?.name == "alpha")
    }

    @Test(arguments: [true, false]) func `a key that another has is lost, whatever that server says`(led: Bool) {
        let bench = Bench(led: led)
        bench.world.mutateDCS { $0.put(ClusterKey.leader, "beta") }
        #expect(bench.renew()?.outcome == .lostTo("beta"))
    }

    /// A whole cluster, whose members don't hear each other meanwhile.
    @Test(arguments: [nil, InjectedBug.trustsSingleDCSServer])
    func `the simulator notices a leader that believes one server`(spoil: InjectedBug?) async {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
        (plan.isApplicationIdle, plan.healthyTimeBeforeEarlyExit) = (true, nil)
        plan.injectedBug = spoil
        let span = Duration.seconds(120)
        plan.dcsFaultChain = FaultChain(
            start: .seconds(100),
            links: [
                .init(
                    startCondition: .afterPreviousFault(.zero), fault: .hungDCSServer(ofLeader: true, led: true),
                    duration: span),
                .init(startCondition: .afterPreviousFault(.zero), fault: .peerPartition(0), duration: span),
            ])
        let violation: Invariant? = await withCheckedContinuation { continuation in
            let code = DedicatedThread.start(name: "history", stackBytes: 16 << 20) { [plan] in
                continuation.resume(
                    returning: SimulationRun.run(plan, configurations: SimulatedConfigurationCache()).violation?
                        .invariant)
            }
            precondition(code == 0, "no thread for a history")
        }
        #expect(violation == (spoil == nil ? nil : .oneWriter))
    }

    /// Else the tests above would show nothing.
    @Test func `who believes that server keeps a key that there isn't`() {
        let bench = Bench(led: true, spoil: .trustsSingleDCSServer)
        #expect(bench.renewForTwoMinutes()?.isHeld == true)
        #expect(bench.world.dcs.cluster.leader == nil)
    }
}
