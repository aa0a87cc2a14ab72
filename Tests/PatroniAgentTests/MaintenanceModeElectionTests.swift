// The election after maintenance mode, if the leader's agent has exited and its PostgreSQL is still running.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniLoop

@Suite(.inVirtualTime) struct MaintenanceModeElectionTests {
    /// The member key disappears first if the leader's pod is deleted, or if the DCS expires each key separately.
    @Test(arguments: [false, true])
    func `a replica is promoted only after the former primary has stopped`(removesMemberKey: Bool) async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.configure(["pause": true])
            try await rig.eventually("both members are in maintenance mode") {
                try await rig.cluster().members.allSatisfy(\.isPaused)
            }
            await rig.time.pause(for: .seconds(4))
            rig.world.cutOff("alpha")
            await alpha.agent.requestShutdown()
            await rig.time.pause(for: .seconds(2))
            if removesMemberKey {
                #expect(await alpha.store.removeMember(by: rig.time.now + .seconds(5)).isWritten)
                await rig.time.pause(for: .seconds(4))
            }
            try #require(try await rig.leader == "alpha")
            try #require(try await rig.cluster().hasMember("alpha") != removesMemberKey)

            try await rig.configure(["pause": nil])
            await rig.time.pause(for: .seconds(60))
            #expect(await alpha.server.kind == .primary)
            #expect(await beta.server.kind == .standby)

            await alpha.server.crash()
            await beta.server.trouble { $0.reachesOtherServers = false }
            try await rig.eventually("the replica is promoted") { await beta.server.kind == .primary }
        }
    }
}
