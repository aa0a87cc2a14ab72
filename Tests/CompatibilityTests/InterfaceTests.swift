// Names that users, scripts and flight records depend on: the command line, the rules and the systemd units.

import ArgumentParser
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

    /// `care` and `door` are listed here because `patroni --help` omits them.
    @Test(.fewAtATime) func `the help of every command`() async throws {
        let commands = [
            "patroni", "patroni care", "patroni door", "patronictl", "patroni_barman --api-url URL",
            "patroni_wale_restore", "patroni_aws",
        ]
        let directory = try Self.binaryDirectory()
        let text = await offPool { commands.map { Self.help(of: $0, in: directory) }.joined() }
        #expect(try Fixture("Interfaces/help.txt").differences(from: text) == [])
    }

    @Test(.fewAtATime) func `the help of patroni lists every subcommand except the internal ones`() async throws {
        let directory = try Self.binaryDirectory()
        let lines = await offPool { Self.output(of: "'\(directory)/patroni' --help") }.split(separator: "\n")
        let section = lines.drop { $0 != "SUBCOMMANDS:" }.dropFirst()
        // A line matches only if the name is followed by a description.
        let listed = section.dropLast().map { $0.wholeMatch(of: /[ ]{2}([a-z]+)[ ]{2,}[A-Z].+/).map { String($0.1) } }
        let nodeCommands = NodeCommandLine.Subcommand.allCases.filter { ![.care, .door, .recover].contains($0) }
        let expected: [String?] = nodeCommands.map(\.rawValue) + ["preflight", "replay"]
        #expect(listed == expected)
        for (line, command) in zip(section, nodeCommands) {
            let abstract = command.commandType.configuration.abstract
            #expect(line.hasSuffix("  \(abstract)"))
        }
        #expect(section.last?.contains("patroni <subcommand> --help") == true)
    }

    private static func binaryDirectory() throws -> String {
        URL(filePath: try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
            .deletingLastPathComponent().path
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
