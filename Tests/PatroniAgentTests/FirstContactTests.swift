// An agent that begins while the store is away: readers stay, and a primary goes on for as long as nobody else can lead.

import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniClusterModel
@testable import PatroniLoop

@Suite(.inVirtualTime) struct FirstContactTests {
    /// The agent that comes after a member's first one, which was killed.
    private func successor(of member: RigMember, in rig: Rig) async -> Agent {
        let next = Agent(ports: member.agent.ports, configuration: await member.agent.configuration)
        rig.world.add(next, as: member.server.name)
        return next
    }

    /// Runs `agent` while `body` lasts.
    private func running(_ agent: Agent, _ body: () async throws -> Void) async throws {
        let task = Task { await agent.run() }
        let result: Result<Void, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        await agent.requestShutdown()
        _ = await task.value
        try result.get()
    }

    private func waitForNote(_ rig: Rig, _ member: RigMember, _ isSo: @Sendable (PersistedLease) -> Bool) async throws {
        let (name, host) = (member.server.name, SystemHost(time: rig.time))
        try await rig.eventually("the lease is noted for the next agent") {
            await host.loadLease(of: name, in: FilePath(rig.data(name))).map(isSo) ?? false
        }
    }

    @Test func `a primary goes on with the lease that its last agent has left, then serves readers`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        for _ in 1...3 { _ = await alpha.probe.runCycle() }
        guard case .held(let end) = await alpha.probe.lease.currentLease else { throw RigFailure(text: "no lease") }
        try await waitForNote(rig, alpha) { $0.until == end }
        alpha.store.line = .silent
        let next = await successor(of: alpha, in: rig)
        #expect(try await next.connectAndVerifyName())
        #expect(await AgentProbe(next).lease.currentLease == .held(until: end))
        try await running(next) {
            try await rig.eventually("it serves readers") { await alpha.server.kind == .standby }
            let stopped = try #require(await alpha.server.primaryUntil)
            #expect(stopped < end)
            alpha.store.line = .healthy
            try await rig.eventually("it leads again") {
                let isPrimary = await alpha.server.kind == .primary
                return try await rig.leader == "alpha" && isPrimary
            }
        }
        await alpha.store.close()
    }

    @Test func `without a lease it serves readers from the beginning`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        alpha.store.line = .silent
        #expect(try await alpha.agent.connectAndVerifyName())
        #expect(await alpha.probe.lease.currentLease == .none)
        try await running(alpha.agent) {
            try await rig.eventually("it serves readers") { await alpha.server.kind == .standby }
        }
        alpha.store.line = .healthy
        await alpha.store.close()
    }

    @Test func `a stopped server is started for readers`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.stopped, control: .shutDownInRecovery)
        alpha.store.line = .silent
        #expect(try await alpha.agent.connectAndVerifyName())
        try await running(alpha.agent) {
            try await rig.eventually("it serves readers") { await alpha.server.kind == .standby }
            #expect(alpha.status.current.role == .replica || alpha.status.current.role == .demoted)
        }
        alpha.store.line = .healthy
        await alpha.store.close()
    }

    @Test func `in failsafe mode the next agent asks the others before the lease ends`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha", dcs: #", "failsafe_mode": true"#)
        let beta = try await rig.member("beta")
        await alpha.server.place(.primary, control: .inProduction)
        for _ in 1...3 { _ = await alpha.probe.runCycle() }
        try await rig.running(beta) {
            try await rig.eventually("both are in the map, and the next agent would know it") {
                _ = await alpha.probe.runCycle()
                let circle = await SystemHost(time: rig.time).loadLease(of: "alpha", in: FilePath(rig.data("alpha")))?
                    .failsafePeers
                return circle?.keys.sorted() == ["beta"]
            }
            alpha.store.line = .silent
            beta.store.line = .silent
            let next = await successor(of: alpha, in: rig)
            #expect(try await next.connectAndVerifyName())
            try await running(next) {
                try await rig.eventually("alpha goes on") { await AgentProbe(next).lastReason == .continuingInFailsafe }
                // Longer than any lease of before.
                await rig.time.sleep(until: rig.time.now + .seconds(30))
                #expect(await AgentProbe(next).lastReason == .continuingInFailsafe)
                #expect(await alpha.server.primaryUntil == nil)
                alpha.store.line = .healthy
                beta.store.line = .healthy
                try await rig.eventually("alpha leads again") { try await rig.leader == "alpha" }
            }
        }
        await alpha.store.close()
    }

    @Test func `the record of an exit without a promise is deleted before the REST API starts`() async throws {
        let rig = try await Rig()
        let (alpha, directory) = (try await rig.member("alpha"), FilePath(rig.data("alpha")))
        try AtomicFile.write(directory.appending("postmaster.opts"), "")
        await SystemHost(time: rig.time).recordExitWithoutPromise(of: "alpha", in: directory)
        try #require(FileReading.exists(directory.appending("patroni.unpromised")))
        #expect(try await alpha.agent.connectAndVerifyName())
        #expect(!FileReading.exists(directory.appending("patroni.unpromised")))
        await alpha.store.close()
    }

    @Test func `the note is for this member and this run of the machine`() throws {
        let note = PersistedLease(
            member: "a", until: Moment(nanoseconds: 5), failsafePeers: ["b": "http://b:8008/patroni"])
        let text = note.serialized(bootID: "one")
        #expect(PersistedLease(text, of: "a", boot: "one") == note)
        #expect(PersistedLease(text, of: "b", boot: "one") == nil)
        #expect(PersistedLease(text, of: "a", boot: "two") == nil)
        #expect(PersistedLease("{", of: "a", boot: "one") == nil)
        let alone = PersistedLease(member: "a", until: Moment(nanoseconds: 5), failsafePeers: nil)
        #expect(PersistedLease(alone.serialized(bootID: "one"), of: "a", boot: "one") == alone)
    }
}
