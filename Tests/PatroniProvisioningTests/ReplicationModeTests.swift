// How `patroni init` chooses the replication mode: from its options, or by default.

import ArgumentParser
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniProvisioning

@Suite("The replication mode of a new cluster") struct ReplicationModeTests {
    private final class Console: Sendable {
        private let output = Mutex<[String]>([])

        var printed: [String] { output.withLock { $0 } }

        func host() -> Host {
            var host = Host()
            host.printLine = { [self] line in output.withLock { $0.append(line) } }
            return host
        }
    }

    @Test(arguments: [
        ([], InitialReplicationMode.synchronous), (["--yes"], .synchronous), (["--sync"], .synchronous),
        (["--yes", "--asynchronous"], .asynchronous), (["--async"], .asynchronous),
    ])
    func `replication is synchronous unless an option says otherwise`(
        _ options: [String], _ expected: InitialReplicationMode
    ) throws {
        #expect(try InitCommand.parse(["shop"] + options).replicationMode == expected)
    }

    @Test(arguments: [(JSON.string("quorum"), true), (.bool(true), true), (.bool(false), false)])
    func `a resumed init prints its mode and refuses the other one`(setting: JSON, isSynchronous: Bool) async throws {
        var plan = SetupPlan()
        plan.settings.set(setting, at: ["bootstrap", "dcs", "synchronous_mode"])
        let node = NodeRecord(
            scope: "shop", name: "pg1", address: "10.0.0.1", role: .initialDatabaseNode, runsEtcd: true,
            stage: .settingUp(plan))
        let (first, other) = isSynchronous ? ("synchronous", "asynchronous") : ("asynchronous", "synchronous")
        for arguments in [["shop"], ["shop", "--yes"], ["shop", "--\(first)"]] {
            let console = Console()
            try InitCommand.parse(arguments).resumeWithSameReplicationMode(node, on: console.host())
            #expect(console.printed == ["Resuming the setup of cluster \"shop\" with \(first) replication."])
        }
        let refusal = await complaint {
            try InitCommand.parse(["shop", "--\(other)"]).resumeWithSameReplicationMode(node, on: Console().host())
        }
        #expect(refusal.hasPrefix("cannot use --\(other):"))
        #expect(refusal.contains(isSynchronous ? "synchronous_mode=off" : "synchronous_mode=quorum"))
    }

    @Test func `the two modes cannot be combined`() {
        #expect(throws: (any Error).self) { try InitCommand.parse(["shop", "--synchronous", "--asynchronous"]) }
    }
}
