// `--option=` with an empty value.

import ArgumentParser
import PatroniPlatform
import Testing

@testable import PatroniControl

@Suite struct EmptyOptionTests {
    @Test func `every option accepts an empty value after an equals sign`() {
        let options = OptionNames(helpDump: Patronictl._dumpHelp()).withValue.sorted()
        #expect(options.contains("--candidate"))
        #expect(ShortOptions.separated(options.map { $0 + "=" }) == options.flatMap { [$0, ""] })
    }

    @Test func `an empty value does not consume the next argument`() throws {
        let arguments = ShortOptions.separated(["switchover", "--candidate=", "demo", "--scheduled="])
        let command = try #require(try Patronictl.parseAsRoot(arguments) as? SwitchoverCommand)
        #expect(command.candidate == "" && command.scheduled == "" && command.clusterName == "demo")
    }

    @Test(arguments: [["--force="], ["--unknown="], ["--set=a="], ["--set", "--candidate="], ["--", "--candidate="]])
    func `other arguments that end in an equals sign are unchanged`(arguments: [String]) {
        #expect(ShortOptions.separated(arguments) == arguments)
    }
}
