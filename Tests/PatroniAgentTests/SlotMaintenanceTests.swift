// The HA loop reconciles the replication slots in the background.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import Testing

@testable import PatroniLoop

@Suite(.inVirtualTime) struct SlotMaintenanceTests {
    @Test func `a cycle during a reconciliation causes exactly one more`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            await rig.time.sleep(until: rig.time.now + .seconds(10))
            await alpha.server.trouble { $0.slotReconciliationTakes = .milliseconds(300) }
            let count = await alpha.server.slotReconciliationCount
            try await rig.eventually("a reconciliation starts") { await alpha.server.slotReconciliationCount > count }

            alpha.agent.wakeLoop()
            // The next periodic cycle is due after 2 s.
            await rig.time.sleep(until: rig.time.now + .milliseconds(1500))
            #expect(await alpha.server.slotReconciliationCount == count + 2)
        }
    }
}
