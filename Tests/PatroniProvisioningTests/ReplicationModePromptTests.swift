// How `patroni init` chooses the replication mode: from its options, from a prompt, or by default.

import ArgumentParser
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniProvisioning

@Suite("The replication mode of a new cluster") struct ReplicationModePromptTests {
    /// Supplies prepared lines of input, followed by the end of input, and records the output.
    private final class Console: Sendable {
        private let input: Mutex<[String]>
        private let output = Mutex<[String]>([])

        init(_ lines: [String]) { input = Mutex(lines) }

        var unread: [String] { input.withLock { $0 } }
        var printed: [String] { output.withLock { $0 } }

        func host(isInteractive: Bool = true) -> Host {
            var host = Host()
            host.isInteractive = isInteractive
            host.printLine = { [self] line in output.withLock { $0.append(line) } }
            host.readAnswer = { [self] prompt in
                output.withLock { $0.append(prompt) }
                return input.withLock { $0.isEmpty ? nil : $0.removeFirst() }
            }
            return host
        }
    }

    private func mode(_ options: [String] = [], on host: Host) async throws -> InitialReplicationMode {
        try await InitCommand.parse(["shop"] + options).replicationMode(on: host)
    }

    @Test(arguments: [
        ("1", InitialReplicationMode.synchronous), (" Sync ", .synchronous), ("synchronous", .synchronous),
        ("2", .asynchronous), ("a", .asynchronous), ("ASYNCHRONOUS", .asynchronous),
    ])
    func `an interactive init explains both modes and prompts`(_ answer: String, _ expected: InitialReplicationMode)
        async throws
    {
        let console = Console([answer, "y"])
        #expect(try await mode(on: console.host()) == expected)
        let explanation = try #require(console.printed.first)
        #expect(explanation.contains("1) synchronous") && explanation.contains("2) asynchronous"))
        #expect(console.unread == ["y"])
    }

    @Test func `an invalid answer repeats the prompt`() async throws {
        let console = Console(["", "y", "3", "12", "1"])
        #expect(try await mode(on: console.host()) == .synchronous)
        let prompts = console.printed.filter { $0.hasPrefix("Replication mode") }
        #expect(prompts.count == 5)
    }

    @Test(arguments: [[], ["maybe"]] as [[String]]) func `the end of input aborts`(_ input: [String]) async {
        let console = Console(input)
        let error = await complaint { _ = try await mode(on: console.host()) }
        #expect(error.contains("nothing was changed"))
        // The empty line ends the line of the unanswered prompt.
        #expect(Array(console.printed.suffix(2)) == ["Replication mode [1/2]: ", ""])
    }

    @Test(arguments: [
        (["--synchronous"], InitialReplicationMode.synchronous), (["--asynchronous"], .asynchronous),
        (["--yes"], .asynchronous), (["--yes", "--synchronous"], .synchronous),
        (["--sync"], .synchronous), (["--async"], .asynchronous),
    ])
    func `an option skips the prompt`(_ options: [String], _ expected: InitialReplicationMode) async throws {
        let console = Console([])
        #expect(try await mode(options, on: console.host()) == expected)
        #expect(console.printed.isEmpty)
    }

    @Test func `piped input answers only the confirmation`() async throws {
        let console = Console(["y"])
        let host = console.host(isInteractive: false)
        #expect(try await mode(on: host) == .asynchronous)
        try await host.confirm(unless: false)
        #expect(console.printed == ["Continue? [y/N] "])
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
            let console = Console([])
            try InitCommand.parse(arguments).resumeWithSameReplicationMode(node, on: console.host())
            #expect(console.printed == ["Resuming the setup of cluster \"shop\" with \(first) replication."])
        }
        let refusal = await complaint {
            try InitCommand.parse(["shop", "--\(other)"]).resumeWithSameReplicationMode(node, on: Console([]).host())
        }
        #expect(refusal.hasPrefix("cannot use --\(other):"))
        #expect(refusal.contains(isSynchronous ? "synchronous_mode=off" : "synchronous_mode=quorum"))
    }

    @Test func `the two modes cannot be combined`() {
        #expect(throws: (any Error).self) { try InitCommand.parse(["shop", "--synchronous", "--asynchronous"]) }
    }
}
