// A primary that starts in synchronous mode: whom its first commits wait for.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniSupport

@Suite(.inVirtualTime) struct SynchronousStartTests {
    /// alpha has led before, and nobody was synchronous when it last looked.
    private func leader(of rig: Rig) async throws -> RigMember {
        let alpha = try await rig.member("alpha")
        #expect(await write([], alpha, over: nil).isWritten)
        var cluster = try await rig.cluster()
        cluster.members = [Member(name: "alpha"), Member(name: "beta"), Member(name: "gamma")]
        await alpha.probe.configure(["synchronous_mode": true])
        await alpha.agent.withComponents { [cluster] _, loop in
            loop.state.cluster.recordRead(cluster, at: rig.time.wallTime)
        }
        return alpha
    }

    private func write(_ standbys: [MemberName], _ alpha: RigMember, over version: KeyVersion?) async -> WriteOutcome {
        await alpha.store.writeSync(
            SyncState(leader: "alpha", standbys: standbys), ifVersion: version,
            by: VirtualTime.current.now + .seconds(20))
    }

    @Test func `a list whose writing got no answer can't land once a primary starts without it`() async throws {
        let rig = try await Rig()
        let alpha = try await leader(of: rig)
        let seen = try #require(await alpha.agent.cluster?.sync.version)
        await alpha.probe.prepareForPrimaryStart()
        #expect(await alpha.server.synchronousNames == .managedByAgent(nil))
        // It was on its way all the time.
        #expect(await write(["gamma"], alpha, over: seen) == .conflict)
        #expect(try await rig.cluster().sync.standbys.isEmpty)
        await alpha.store.close()
    }

    @Test func `one that landed before counts`() async throws {
        let rig = try await Rig()
        let alpha = try await leader(of: rig)
        #expect(await write(["gamma"], alpha, over: alpha.agent.cluster?.sync.version).isWritten)
        await alpha.probe.prepareForPrimaryStart()
        #expect(await alpha.server.synchronousNames == .managedByAgent("gamma"))
        await alpha.store.close()
    }

    @Test func `a restart that an operator asks for waits for the same when nothing runs yet`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        try await rig.configure(["pause": true, "synchronous_mode": true])
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
            #expect(await write(["beta"], alpha, over: nil).isWritten)
            await alpha.server.crash()
            try await rig.eventually("the key is free") { try await rig.leader == nil }
            #expect(await alpha.agent.restart(RestartRequest()) == .restarted)
            #expect(await alpha.server.kind == .primary)
            #expect(await alpha.server.synchronousNames == .managedByAgent("beta"))
        }
    }

    @Test func `during a DCS outage, a restart leaves synchronous_standby_names unchanged`() async throws {
        let rig = try await Rig()
        let alpha = try await leader(of: rig)
        await alpha.server.setSynchronousNames(.managedByAgent("beta"), by: rig.time.now)
        await alpha.agent.withComponents { _, loop in loop.state.cluster.markDCSUnreachable() }
        alpha.store.line = .silent
        await alpha.probe.prepareForPrimaryStart()
        #expect(await alpha.server.synchronousNames == .managedByAgent("beta"))
        alpha.store.line = .healthy
        await alpha.store.close()
    }

    @Test func `while the store is silent, commits wait for everybody whom it may come to list`() async throws {
        let rig = try await Rig()
        let alpha = try await leader(of: rig)
        alpha.store.line = .silent
        await alpha.probe.prepareForPrimaryStart()
        #expect(await alpha.server.synchronousNames == .managedByAgent("2 (beta,gamma)"))
        alpha.store.line = .healthy
        await alpha.store.close()
    }
}
