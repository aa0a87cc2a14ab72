// Names that users, scripts and flight records depend on: the command line, the rules and the systemd units.

import FoundationEssentials
import Glibc
import PatroniHA
import PatroniPlatform
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("Interfaces") struct InterfaceTests {
    @Test func `the rule names`() throws {
        let names = Rules.tables.flatMap { table in table.rules.map { "\(table.name)/\($0.name)\n" } }
        #expect(try Fixture("Interfaces/rules.txt").differences(from: names.joined()) == [])
    }

    @Test func `the systemd unit names`() throws {
        let units = ["patroni.service", "patroni-etcd.service", "patroni-care.service", "patroni-door.service"]
        #expect([Services.agent, Services.etcd, Services.maintenance, Services.joinService] == units)
        for unit in units {
            #expect(try Fixture("../../deploy/systemd/\(unit)").lines().contains("[Service]"))
        }
    }

    /// The subcommands of `patroni` are listed here because its help has no `SUBCOMMANDS` section.
    @Test(.fewAtATime) func `the help of every command`() async throws {
        let subcommands = [
            "init", "join", "leave", "remove", "token", "unregister", "etcd", "care", "door", "replay", "preflight",
        ]
        let commands =
            ["patroni"] + subcommands.map { "patroni \($0)" }
            + ["patronictl", "patroni_barman --api-url URL", "patroni_wale_restore", "patroni_aws"]
        let directory = URL(filePath: try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
            .deletingLastPathComponent().path
        let text = await offPool { commands.map { Self.help(of: $0, in: directory) }.joined() }
        #expect(try Fixture("Interfaces/help.txt").differences(from: text) == [])
    }

    /// Returns the help of `command` and of all its subcommands, printed by the binaries in `directory`. Blocking.
    private static func help(of command: String, in directory: String) -> String {
        let name = command.prefix { $0 != " " }
        let binary = "\(directory)/\(name == "patronictl" ? "patronictl" : "patroni")"
        let script = "exec -a \(name) \"$0\" \(command.dropFirst(name.count)) --help 2>&1"
        let text = output(of: "COLUMNS=80 bash -c '\(script)' '\(binary)'")
        let subcommands = text.split(separator: "\n").drop { $0 != "SUBCOMMANDS:" }
            .compactMap { $0.prefixMatch(of: /[ ]{2}([a-z][a-z-]*)/)?.1 }
            .filter { !command.hasSuffix(" \($0)") }
        return "$ \(command) --help\n\(text)" + subcommands.map { help(of: "\(command) \($0)", in: directory) }.joined()
    }

    private static func output(of shellCommand: String) -> String {
        guard let pipe = popen(shellCommand, "r") else { return "could not run \(shellCommand)\n" }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(pipe)) { bytes.append(byte) }
        let status = pclose(pipe)
        return String(decoding: bytes, as: UTF8.self) + (status == 0 ? "" : "wait status \(status)\n")
    }
}
