// A failover drill: a primary that plays dead is replaced, and comes back as a standby.

import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniLoop

@Suite("Failover drill", .inVirtualTime) struct DrillTests {
    @Test func `the others find out by themselves, and the old primary follows the new one`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            #expect(await beta.agent.startDrill() == "this member is not the primary")
            #expect(await alpha.agent.startDrill() == nil)
            #expect(await alpha.server.kind != .primary)
            #expect(try await rig.leader == "alpha", "nobody gives the key away in a crash")
            try await rig.eventually("beta leads") { try await rig.cluster().member("beta")?.role == .primary }
            try await rig.eventually("alpha follows") {
                try await rig.cluster().member("alpha")?.replicationState == "streaming"
            }
        }
    }

    @Test func `with nobody to take over it comes back`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.cluster().member("alpha")?.role == .primary }
            #expect(await alpha.agent.startDrill() == nil)
            try await rig.eventually("alpha is a primary again") { await alpha.server.kind == .primary }
        }
    }
}
