// The help of the helper programs, which must be available without any required option.

import Testing

@testable import PatroniHelpers

@Suite("Help of the helper programs") struct HelperHelpTests {
    @Test(arguments: [
        (["recover", "--help"], "--ssh-command"),
        (["recover", "-h"], "--ssh-command"),
        (["help", "recover"], "--ssh-command"),
        (["--api-url", "http://localhost:7480", "recover", "--help"], "--ssh-command"),
        (["config-switch", "--help"], "--switch-when"),
        (["help", "config-switch"], "--switch-when"),
    ])
    func `help for a subcommand lists the options of that subcommand`(arguments: [String], option: String) throws {
        let help = try #require(BarmanCommand.requestedHelp(in: arguments))
        #expect(help.contains(option))
        #expect(!help.contains("SUBCOMMANDS:"))
    }

    @Test(arguments: [["--help"], ["-h"], ["help"]])
    func `help without a subcommand lists the subcommands`(arguments: [String]) throws {
        let help = try #require(BarmanCommand.requestedHelp(in: arguments))
        #expect(help.contains("SUBCOMMANDS:"))
    }

    @Test func `an option value or an argument after the terminator does not request help`() {
        #expect(BarmanCommand.requestedHelp(in: ["recover", "--barman-server", "help"]) == nil)
        #expect(BarmanCommand.requestedHelp(in: ["recover", "--", "--help"]) == nil)
        #expect(WALERestoreCommand.requestedHelp(in: ["help"]) == nil)
    }
}
