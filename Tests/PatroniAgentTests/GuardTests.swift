// What the guard of the lease is told: never more than the lease, and nothing when nobody could take over.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniHA
@testable import PatroniLoop

/// Remembers what it was told last.
final class HeardGuard: LeaseGuard {
    let promotionObstacle: String?
    let hasFencer: Bool
    private let last = Mutex<Moment?>(nil)

    func setKillDelay(_ delay: Duration) {}
    func takeSuspension() -> Bool { false }

    init(promotionObstacle: String? = nil, hasFencer: Bool = false) {
        (self.promotionObstacle, self.hasFencer) = (promotionObstacle, hasFencer)
    }

    var limit: Moment? { last.withLock { $0 } }
    func allowWrites(until end: Moment?) { last.withLock { $0 = end } }
    func takeFencingEvent() -> FencingEvent? { nil }
    func setWatchdogDeadline(_ end: Moment?) {}
    func setSuspensionDeadline(_ moment: Moment?) {}
    var fencerDeadline: Moment? { nil }
    var stepDownReason: String? { nil }
    var statusSummary: String? { nil }
    func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}

@Suite(.inVirtualTime) struct GuardTests {
    @Test func `the limit is the lease, except in maintenance mode and after a clean end`() async throws {
        let rig = try await Rig()
        let heard = HeardGuard()
        let (alpha, beta) = (try await rig.member("alpha", leaseGuard: heard), try await rig.member("beta"))
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.eventually("there is a limit") { heard.limit != nil }
            let lease = await alpha.probe.lease
            let limit = try #require(heard.limit)
            #expect(limit <= rig.time.now + .seconds(20))
            #expect(lease.isValid(at: limit - .milliseconds(1)))
            try await rig.configure(["pause": true])
            try await rig.eventually("maintenance mode lifts it") { heard.limit == nil }
            try await rig.configure(["pause": .null])
            try await rig.eventually("and its end brings it back") { heard.limit != nil }
        }
        #expect(heard.limit == nil)
    }

    @Test func `who is alone has no limit`() async throws {
        let rig = try await Rig()
        let heard = HeardGuard()
        let alpha = try await rig.member("alpha", leaseGuard: heard)
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { await alpha.server.kind == .primary }
            try await rig.eventually("its lease was renewed") {
                await alpha.probe.lease.isValid(at: rig.time.now + .seconds(10))
            }
            #expect(heard.limit == nil)
        }
    }

    @Test func `without the guard that is required nobody is promoted`() async throws {
        let rig = try await Rig()
        let beta = try await rig.member("beta", leaseGuard: HeardGuard(promotionObstacle: "there is none"))
        let alpha = try await rig.member("alpha")
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await rig.ask(FailoverRequest(leader: "alpha", candidate: "beta"))
            try await rig.eventually("alpha has given way") { await alpha.server.kind != .primary }
            try await rig.eventually("alpha leads again") { await alpha.server.kind == .primary }
            #expect(await beta.server.primarySince == nil)
        }
    }
}
