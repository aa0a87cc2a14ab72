// A store that keeps silent about a cluster whose place is in question.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

@Suite("Finding the cluster's home", .inVirtualTime) struct HomeTests {
    private static let elsewhere: AlternateDCSLocation = {
        var cluster = Cluster()
        cluster.initialize = .inProgress
        return AlternateDCSLocation(.withoutCitusGroup, "the old place", .cluster(cluster))
    }()

    private final class Counter: Sendable {
        private let count = Mutex(0)
        var value: Int { count.withLock { $0 } }

        func next() -> Int {
            count.withLock { count in
                count += 1
                return count
            }
        }
    }

    /// `places`: what is found elsewhere, each time that it is asked for.
    private func seeker(
        _ rig: Rig, _ store: any DCSClient, _ places: [[AlternateDCSLocation]], asked: Counter
    ) -> ClusterPathGuard {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        return ClusterPathGuard(
            store, configuredLocation: "the new place", memberName: "alpha", time: rig.time, logger: logger
        ) {
            let number = asked.next()
            return (.empty, places[min(number, places.count) - 1])
        }
    }

    @Test func `a cluster that is elsewhere is none that this member could make`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        let asked = Counter()
        let silence = AlternateDCSLocation(
            .withoutCitusGroup, "the old place", .unreachable(DCSError(.unreachable, "no answer")))
        let store = seeker(rig, alpha.store, [[Self.elsewhere], [silence], []], asked: asked)
        func answer() async -> String {
            do throws(DCSError) {
                _ = try await store.readCluster(by: rig.time.now + .seconds(10))
                return "a cluster"
            } catch { return error.explanation }
        }
        let first = await answer()
        #expect(first.contains("the old place") && first.contains("the new place"))
        // What was said a moment ago is not asked again.
        #expect(await answer() == first)
        #expect(asked.value == 1)
        await rig.time.sleep(until: rig.time.now + .seconds(6))
        #expect(await answer().contains("no answer"))
        await rig.time.sleep(until: rig.time.now + .seconds(6))
        #expect(await answer() == "a cluster")
        #expect(await answer() == "a cluster")
        #expect(asked.value == 3)
        await store.close()
    }

    @Test func `where a cluster is, no other place is asked`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            let asked = Counter()
            let store = seeker(rig, alpha.store, [[Self.elsewhere]], asked: asked)
            #expect(try await store.readCluster(by: rig.time.now + .seconds(10)).leader?.name == "alpha")
            #expect(asked.value == 0)
        }
    }
}
