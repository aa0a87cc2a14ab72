// How an agent treats state files that are damaged or slow to read.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

@Suite(.inVirtualTime) struct StateFileTests {
    /// Nil stands for a file that cannot be read.
    private static let damagedContents = [nil, "", #"{"owner":"shop/alpha","member":"alpha"}"#, #"{"owner":"sh"#]

    private func damage(_ name: String, with text: String?, in directory: String) throws {
        let file = FilePath(directory).appending(name)
        // Permissions do not restrict root, but reading a directory fails for every user.
        guard let text else { return try FileTree.create(file) }
        try AtomicFile.write(file, text, mode: 0o600)
    }

    @Test(arguments: damagedContents)
    func `a damaged seal stops the agent of a standby before its first cycle`(text: String?) async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        try damage("patroni.seal", with: text, in: rig.data("alpha"))
        try AtomicFile.write(FilePath(rig.data("alpha")).appending("standby.signal"), "")
        let exit = await withDeadline(rig.time.now + .seconds(100), time: rig.time) { await alpha.agent.run() }
        await alpha.agent.requestShutdown()
        await alpha.store.close()
        guard case .halted(let reason) = exit else { throw RigFailure(text: "the agent has kept running") }
        #expect(reason.contains("patroni.seal"))
        #expect(try await rig.leader == nil)
    }

    @Test(arguments: damagedContents)
    func `a primary with damaged files remains the leader`(text: String?) async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        for name in ["patroni.seal", "patroni.dcs"] { try damage(name, with: text, in: rig.data("alpha")) }
        let exits = try await rig.running(alpha) {
            try await rig.eventually("alpha is the leader") { try await rig.leader == "alpha" }
        }
        #expect(exits == [.shutdownRequested])
    }

    @Test(arguments: [true, false])
    func `only a member that can be promoted makes others match its WAL`(isPromotable: Bool) async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        let beta = try await rig.member("beta", tags: #"{"nofailover": \#(!isPromotable)}"#)
        await alpha.server.place(.primary, control: .inProduction)
        try damage("patroni.dcs", with: "", in: rig.data("beta"))
        try await rig.running(alpha) {
            try await rig.eventually("the DCS has a configuration") {
                alpha.status.current.cluster?.configuration != nil
            }
            try await rig.running(beta) {
                try await rig.eventually("beta has read the DCS") { beta.status.current.cluster != nil }
                #expect(beta.status.current.syncBeforeDCSRestore?.leader == (isPromotable ? "beta" : nil))
            }
        }
    }
}

@Suite struct SlowStateFileTests {
    @Test func `a state file is read even if the disk is slow`() async throws {
        let directory = FilePath(String(cString: try #require(mkdtemp(strdup("/tmp/state-XXXXXX")))))
        defer { try? FileTree.remove(directory) }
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

    @Test func `the lease file is read even if the disk is slow`() async throws {
        let directory = FilePath(String(cString: try #require(mkdtemp(strdup("/tmp/state-XXXXXX")))))
        defer { try? FileTree.remove(directory) }
        let lease = PersistedLease(member: "alpha", until: SystemClock().now + .seconds(30), failsafePeers: nil)
        let text = lease.serialized(bootID: try #require(SystemHost.bootID))
        let file = directory.appending("patroni.lease")
        try #require(mkfifo(file.string, 0o600) == 0)
        async let loaded = SystemHost().loadLease(of: "alpha", in: directory)
        try await Task.sleep(for: .seconds(2))
        try await offPool {
            let pipe = try FileDescriptor.open(file, .writeOnly)
            _ = try pipe.closeAfter { try pipe.writeAll(text.utf8) }
        }
        #expect(await loaded == lease)
    }
}
