// `--option=` with an empty value.

import ArgumentParser
import PatroniPlatform
import Testing

@testable import PatroniControl

@Suite struct EmptyOptionTests {
    @Test func `every option accepts an empty value after an equals sign`() {
        let options = OptionNames(helpDump: Patronictl._dumpHelp()).namesTakingValue.sorted()
        #expect(options.contains("--candidate"))
        #expect(ShortOptionSplitter.splitArguments(options.map { $0 + "=" }) == options.flatMap { [$0, ""] })
    }

    @Test func `an empty value does not consume the next argument`() throws {
        let arguments = ShortOptionSplitter.splitArguments(["switchover", "--candidate=", "demo", "--scheduled="])
        let command = try #require(try Patronictl.parseAsRoot(arguments) as? SwitchoverCommand)
        #expect(command.candidate == "" && command.scheduled == "" && command.clusterName == "demo")
    }

    @Test(arguments: [["--force="], ["--unknown="], ["--set=a="], ["--set", "--candidate="], ["--", "--candidate="]])
    func `other arguments that end in an equals sign are unchanged`(arguments: [String]) {
        #expect(ShortOptionSplitter.splitArguments(arguments) == arguments)
    }
}
