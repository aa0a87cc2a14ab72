// Switchovers to a candidate that receives no WAL, with real agents and model servers.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@Suite(.inVirtualTime) struct HandoverTests {
    private func withStalledCandidate(_ body: (Rig, RigMember, RigMember) async throws -> Void) async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await beta.server.trouble { $0.isCutOff = true }
            await rig.ask(FailoverRequest(leader: "alpha", candidate: "beta"))
            try await body(rig, alpha, beta)
        }
    }

    @Test func `the primary keeps running until the candidate has caught up`() async throws {
        try await withStalledCandidate { rig, alpha, beta in
            try await rig.eventually("the checkpoint has run") { await alpha.server.did.contains("checkpoint") }
            #expect(await alpha.server.primaryUntil == nil)
            await beta.server.trouble { $0.isCutOff = false }
            try await rig.eventually("the roles have changed") {
                alpha.callbacks.heard.count >= 3 && beta.callbacks.heard.contains("on_role_change primary")
            }
            #expect(await beta.server.position >= 110)
            #expect(alpha.callbacks.heard == ["on_start primary", "on_stop demoted", "on_role_change replica"])
        }
    }

    @Test(arguments: [true, false])
    func `a switchover waits for a checkpoint that takes longer than ttl, but a manual failover does not`(
        isSwitchover: Bool
    ) async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await alpha.server.trouble { $0.checkpointHangs = true }
            await rig.ask(FailoverRequest(leader: isSwitchover ? "alpha" : nil, candidate: "beta"))
            if isSwitchover {
                await rig.time.sleep(until: rig.time.now + .seconds(28))
                #expect(await alpha.server.primaryUntil == nil)
                await alpha.server.trouble { $0.checkpointHangs = false }
            }
            try await rig.eventually("beta is promoted") { await beta.server.kind == .primary }
        }
    }

    @Test func `a switchover to a member beyond maximum_lag_on_failover reports the lag`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        let request = FailoverRequest(leader: "alpha", candidate: "beta")
        _ = await alpha.probe.perform(
            .clearFailoverRequest, because: .noHealthyCandidate(request, ["beta": .tooFarBehind(ByteCount(5 << 20))]))
        #expect(alpha.status.current.lastCancelledSwitchover?.reason.contains("maximum_lag_on_failover") == true)
        await alpha.store.close()
    }

    @Test func `an agent that exits keeps the lock if its replica lacks WAL`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await beta.server.trouble { $0.isCutOff = true }
            // The replica must lack more than the shutdown checkpoint, which contains no commit.
            try await alpha.server.checkpoint(by: rig.time.now + .seconds(1))
            await alpha.agent.requestShutdown()
            try await rig.eventually("the checkpoint is written") { await alpha.server.primaryUntil != nil }
            // Otherwise, `patronictl why` reports that the leader cannot reach the DCS.
            let lastContact = alpha.status.current.dcsLastSeen
            try await rig.eventually("a renewal counts as contact with the DCS") {
                alpha.status.current.dcsLastSeen > lastContact
            }
            await alpha.server.crash()
            try await rig.eventually("the agent has finished") { alpha.callbacks.heard.last == "on_stop primary" }
            #expect(try await rig.leader == "alpha")
        }
    }

    @Test func `the switchover is cancelled without stopping the primary if the candidate stays stalled`() async throws
    {
        try await withStalledCandidate { rig, alpha, _ in
            try await rig.eventually("the request is withdrawn") { try await rig.cluster().failover == nil }
            let cancellation = try #require(alpha.status.current.lastCancelledSwitchover)
            #expect(cancellation.reason.contains("\"beta\" has stopped receiving WAL"))
            #expect(await alpha.server.primaryUntil == nil)
            #expect(try await rig.leader == "alpha")
        }
    }

    @Test func `a restart during the shutdown of a switchover is refused because of the switchover`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await alpha.server.trouble { $0.fastStopHangs = true }
            await rig.ask(FailoverRequest(leader: "alpha", candidate: "beta"))
            try await rig.eventually("alpha stops") { await alpha.server.did.contains("stop fast") }
            await alpha.server.trouble { $0.rejectsConnections = true }
            try await rig.eventually("alpha has noticed") { alpha.status.current.server == .starting }
            let outcome = await alpha.agent.restart(RestartRequest())
            #expect(outcome == .notRestarted("switchover: demote already in progress"))
        }
    }
}
