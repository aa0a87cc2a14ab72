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
        let world: World
        let store: PathStore

        init(led: Bool, spoil: Spoil? = nil) {
            var plan = HistoryPlan(seed: 1, mode: .calm)
            plan.members = Array(repeating: HistoryPlan.MemberPlan(), count: 3)
            plan.spoil = spoil
            world = World(plan, blueprints: Blueprints())
            store = world.openStore(0, ttl: .seconds(30), loopWait: .seconds(10))
            let store = store
            let end = soon
            _ = world.perform { _ = try? await store.readCluster(by: end) }
            let won = world.perform { await store.acquireLeader(by: end) }
            #expect(won?.isHeld == true)
            world.pass(.seconds(1))
            let kept = renew()
            #expect(kept?.isHeld == true)
            world.setHung(.hungStoreServer(ofLeader: true, led: led), ofLeader: true, led: led, true)
        }

        private var soon: Moment { world.members[0].clock.local(world.now) + .seconds(10) }

        func renew() -> LeaderKeyAnswer? {
            let (store, end) = (store, soon)
            return world.perform { await store.renewLeader(by: end) }
        }

        func renewForTwoMinutes() -> LeaderKeyAnswer? {
            var last: LeaderKeyAnswer?
            for _ in 0..<12 {
                world.pass(.seconds(10))
                last = renew()
            }
            return last
        }
    }

    @Test(arguments: [true, false]) func `the key lives on with the others`(led: Bool) {
        let bench = Bench(led: led)
        #expect(bench.renewForTwoMinutes()?.isHeld == true)
        #expect(bench.world.store.cluster.leader?.name == "alpha")
    }

    @Test(arguments: [true, false]) func `a key that another has is lost, whatever that server says`(led: Bool) {
        let bench = Bench(led: led)
        bench.world.change { $0.put(ClusterKey.leader, "beta") }
        #expect(bench.renew()?.outcome == .lostTo("beta"))
    }

    /// A whole cluster, whose members don't hear each other meanwhile.
    @Test(arguments: [nil, Spoil.hearsOneServer])
    func `the simulator notices a leader that believes one server`(spoil: Spoil?) async {
        var plan = HistoryPlan(seed: 1, mode: .calm)
        plan.members = Array(repeating: HistoryPlan.MemberPlan(), count: 3)
        (plan.isIdle, plan.enough) = (true, nil)
        plan.spoil = spoil
        let span = Duration.seconds(120)
        plan.storeChain = FaultChain(
            start: .seconds(100),
            links: [
                .init(wait: .delay(.zero), fault: .hungStoreServer(ofLeader: true, led: true), lasts: span),
                .init(wait: .delay(.zero), fault: .peersCut(0), lasts: span),
            ])
        let violation: Invariant? = await withCheckedContinuation { continuation in
            let code = OwnThread.start(name: "history", stackBytes: 16 << 20) { [plan] in
                continuation.resume(returning: History.run(plan, blueprints: Blueprints()).violation?.invariant)
            }
            precondition(code == 0, "no thread for a history")
        }
        #expect(violation == (spoil == nil ? nil : .oneWriter))
    }

    /// Else the tests above would show nothing.
    @Test func `who believes that server keeps a key that there isn't`() {
        let bench = Bench(led: true, spoil: .hearsOneServer)
        #expect(bench.renewForTwoMinutes()?.isHeld == true)
        #expect(bench.world.store.cluster.leader == nil)
    }
}
