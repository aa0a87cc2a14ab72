// The arguments of `patroni`, as units and scripts that were written for Patroni pass them.

import ArgumentParser
import PatroniConfiguration
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

@Suite("Command line of patroni") struct CommandLineTests {
    @Test(
        "what Patroni takes with --validate-config is taken (CFG-293, CFG-294)",
        arguments: [["--ignore-listen-port", "--print"], ["-i", "-p"]])
    func options(_ options: [String]) throws {
        let command = try #require(
            try PatroniCommand.parseAsRoot(options + ["--validate-config", "patroni.yml"]) as? PatroniCommand)
        #expect(command.validateConfig && command.ignoreListenPort && command.printsConfiguration)
        #expect(command.configfile == "patroni.yml")
    }

    @Test(
        "one thing at a time (CFG-291), and a login only where one is needed (CFG-292)",
        arguments: [["--validate-config", "--generate-config"], ["--dsn", "host=x"]])
    func refused(_ options: [String]) {
        #expect(throws: (any Error).self) { try PatroniCommand.parseAsRoot(options + ["patroni.yml"]) }
    }
}
