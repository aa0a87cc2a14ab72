// An agent does not run without the state that its predecessor saved for an election.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

@Suite(.fewAtATime) struct StateFileTests {
    @Test(arguments: ["patroni.dcs", "patroni.seal"])
    func `an unreadable state file stops the agent before its first cycle`(name: String) async throws {
        // Permissions do not restrict root, but reading a directory fails for every user.
        try await expectHalt(becauseOf: name) { try FileTree.create($0) }
    }

    @Test(arguments: [
        ("patroni.dcs", ""), ("patroni.dcs", #"{"owner":"shop/alpha","sync":{"lea"#),
        ("patroni.dcs", #"{"owner":"shop/alpha"}"#), ("patroni.seal", ""), ("patroni.seal", #"{"member":"alpha"}"#),
    ])
    func `a damaged state file stops the agent before its first cycle`(name: String, text: String) async throws {
        try await expectHalt(becauseOf: name) { try AtomicFile.write($0, text, mode: 0o600) }
    }

    private func expectHalt(becauseOf name: String, create: (FilePath) throws -> Void) async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        try create(FilePath(rig.data("alpha")).appending(name))
        let exit = await withDeadline(rig.time.now + .seconds(100), time: rig.time) { await alpha.agent.run() }
        await alpha.agent.requestShutdown()
        await alpha.store.close()
        guard case .halted(let reason) = exit else { throw RigFailure(text: "the agent has kept running") }
        #expect(reason.contains(name))
        #expect(try await rig.leader == nil)
    }

    @Test func `a state file is read even if the disk is slow`() async throws {
        let rig = try await Rig()
        let directory = FilePath(rig.data("alpha"))
        try FileTree.create(directory, mode: 0o700)
        let seal = Seal(leader: "beta", takeoverListVersion: KeyVersion("7"))
        // Opening a named pipe blocks until it has a writer.
        let file = directory.appending("patroni.seal")
        try #require(mkfifo(file.string, 0o600) == 0)
        async let loaded = SystemHost().loadSeal(of: "alpha", in: directory)
        try await Task.sleep(for: .seconds(2))
        try await offPool {
            let pipe = try FileDescriptor.open(file, .writeOnly)
            _ = try pipe.closeAfter { try pipe.writeAll(seal.serialized(for: "alpha").utf8) }
        }
        #expect(try await loaded == seal)
    }
}
