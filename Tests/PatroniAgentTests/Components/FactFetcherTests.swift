// `FactFetcher`: whether a replica would do better than a stalled primary.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct FactFetcherTests {
    @Test func `a replica is not ready soon after its own stall, or while the DCS rejects writes`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        let observer = try await rig.node("gamma")
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) { @ComponentActor in
            try await rig.settled(alpha, beta)
            let loop = observer.components()
            let fetcher = loop.services.factFetcher
            loop.state.cluster.recordRead(try await rig.cluster(), at: rig.time.wallTime)
            #expect(await fetcher.storage(of: ["beta"]) == ["beta": true])

            await beta.server.trouble { $0.storageStalls = true }
            #expect(await fetcher.storage(of: ["beta"]) == ["beta": false])
            await beta.server.trouble { $0.storageStalls = false }
            #expect(await fetcher.storage(of: ["beta"]) == [:])
            await rig.time.sleep(until: rig.time.now + loop.state.config.settings.ttl)
            #expect(await fetcher.storage(of: ["beta"]) == ["beta": true])

            loop.status.statusBoard.recordDCSWriteError(DCSError(.unavailable, "database space exceeded"))
            #expect(await fetcher.storage(of: ["beta"]) == [:])
        }
        await observer.store.close()
    }
}
