// Failsafe mode with real agents: writes go on without the store, and a promise is kept.
// Facts: HA-218.

import PatroniPorts
import TestSupport
import Testing

@testable import PatroniAPI
@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniLoop
@testable import PatroniSupport

@Suite(.inVirtualTime) struct FailsafeTests {
    private func inFailsafeMode(
        _ body: (Rig, RigMember, RigMember) async throws -> Void
    ) async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.configure(["failsafe_mode": true])
            try await rig.eventually("both are in the map") {
                try await rig.cluster().failsafe?.keys.sorted() == ["alpha", "beta"]
            }
            try await rig.eventually("both know it") {
                let (first, second) = (alpha.status.current.failsafeMembers, beta.status.current.failsafeMembers)
                return first?.count == 2 && second?.count == 2
            }
            try await body(rig, alpha, beta)
        }
    }

    @Test func `while all agree, the writes go on without the store, and afterwards all is as before`() async throws {
        try await inFailsafeMode { rig, alpha, beta in
            alpha.store.line = .silent
            beta.store.line = .silent
            try await rig.eventually("alpha goes on in failsafe mode") {
                await alpha.probe.lastReason == .continuingInFailsafe
            }
            try await rig.eventually("both say so") {
                [alpha, beta].allSatisfy { $0.status.current.isFailsafeActive(at: rig.time.now) }
            }
            try await steadily("alpha remains the only primary", for: .seconds(60)) {
                // Load balancers must keep routing to both members.
                let (leader, replica) = (alpha.status.current, beta.status.current)
                #expect(HealthCheck(leader, now: rig.time.now).passes("/primary"))
                #expect(HealthCheck(replica, now: rig.time.now).passes("/replica"))
                #expect(HealthCheck(replica, now: rig.time.now).passes("/health"))
                return await (alpha.server.kind, beta.server.kind) == (.primary, .standby)
            }
            #expect(try await rig.leader == nil, "the store has forgotten the leader long ago")
            alpha.store.line = .healthy
            beta.store.line = .healthy
            try await rig.eventually("alpha leads again") { try await rig.leader == "alpha" }
            #expect(await alpha.server.primaryUntil == nil)
            try await rig.eventually("and says so") { !alpha.status.current.isFailsafeActive(at: rig.time.now) }
        }
    }

    @Test func `when only the primary has lost the store, the others leave its key alone`() async throws {
        try await inFailsafeMode { rig, alpha, beta in
            alpha.store.line = .silent
            try await rig.eventually("the key has run out") { try await rig.leader == nil }
            try await steadily("alpha remains the only primary", for: .seconds(40)) {
                await (alpha.server.kind, beta.server.kind) == (.primary, .standby)
            }
            #expect(await beta.probe.lastReason == .following(leader: "alpha"))
            rig.world.cutOff("beta")
            try await rig.eventually("beta takes over") { await beta.server.kind == .primary }
            let stopped = try #require(await alpha.server.primaryUntil)
            let promoted = try #require(await beta.server.primarySince)
            #expect(stopped < promoted)
        }
    }

    @Test(arguments: [100, 400, 700])
    func `a replica acquires the leader lock as soon as its promise expires`(phase: Int) async throws {
        try await inFailsafeMode { rig, alpha, beta in
            alpha.store.line = .silent
            try await rig.eventually("the lock has expired") { try await rig.leader == nil }
            rig.world.cutOff("beta")
            await rig.time.sleep(until: rig.time.now + .milliseconds(phase))
            _ = await beta.agent.handleFailsafe(FailsafeRequest(name: "alpha", connectionURL: nil, apiURL: nil))
            let expiry = try #require(await beta.probe.lease.failsafePromise?.until)
            await rig.time.sleep(until: expiry - .milliseconds(1))
            #expect(try await rig.leader == nil)
            await rig.time.sleep(until: expiry + .milliseconds(150))
            #expect(try await rig.leader == "beta")
        }
    }

    @Test func `answers about the key that are lost are a silent store too`() async throws {
        try await inFailsafeMode { rig, alpha, _ in
            alpha.store.line = .losesLeaderAnswers
            try await rig.eventually("alpha goes on in failsafe mode") {
                await alpha.probe.lastReason == .continuingInFailsafe
            }
            await rig.time.sleep(until: rig.time.now + .seconds(30))
            #expect(await alpha.server.primaryUntil == nil)
        }
    }

    @Test func `one member can't be reached: the primary stops before its lease ends`() async throws {
        try await inFailsafeMode { rig, alpha, beta in
            rig.world.cutOff("beta")
            guard case .held(let until) = await alpha.probe.lease.currentLease else {
                throw RigFailure(text: "no lease")
            }
            alpha.store.line = .silent
            beta.store.line = .silent
            try await rig.eventually("alpha stops") { await alpha.server.primaryUntil != nil }
            let stopped = try #require(await alpha.server.primaryUntil)
            // One more renewal may have come through in between.
            #expect(stopped < until + .seconds(4))
        }
    }

    @Test func `who is asking for the key itself does not agree, and who has agreed does not ask for it`() async throws
    {
        let rig = try await Rig()
        let beta = try await rig.member("beta")
        let notice = FailsafeRequest(
            name: "alpha", connectionURL: "postgres://a:1/postgres", apiURL: "http://a:1/patroni")
        beta.store.line = .slow(.seconds(2))
        async let request = beta.probe.perform(.acquireLeaderLock, because: .healthiestInLeaderRace)
        await rig.time.sleep(until: rig.time.now + .milliseconds(500))
        #expect(await beta.agent.handleFailsafe(notice) == .refused(.selfIsLeader))
        guard case .leaderLockOutcome(_, .held, _) = await request else { throw RigFailure(text: "the key was free") }
        #expect(await beta.agent.handleFailsafe(notice) == .refused(.selfIsLeader))
        beta.store.line = .healthy
        await beta.probe.releaseLock()

        guard case .accepted(_, for: let time) = await beta.agent.handleFailsafe(notice) else {
            throw RigFailure(text: "there was no reason to refuse")
        }
        #expect(time == .seconds(20))
        #expect(
            await beta.probe.perform(.acquireLeaderLock, because: .healthiestInLeaderRace)
                == .leaderLockOutcome(.acquireLeaderLock, .lostTo("alpha"), .none))
        #expect(try await rig.leader == nil, "nothing was asked of the store")
        let other = FailsafeRequest(name: "gamma", connectionURL: nil, apiURL: nil)
        #expect(await beta.agent.handleFailsafe(other) == .refused(.otherLeader("alpha")))
        await beta.store.close()
    }
}
