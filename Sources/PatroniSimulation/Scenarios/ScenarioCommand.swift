// `patroni-simulator tell`: runs a scenario and prints its trace.

import ArgumentParser
import PatroniPlatform
import SystemPackage

struct ScenarioCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tell",
        abstract: "Run a scenario and print its trace. See Tests/SimulationTests/Scenarios for examples.")

    @Argument(help: "Scenario file.") var file: String

    func run() throws {
        let scenario = try Scenario(try FileReading.text(FilePath(file)))
        Output.line(scenario.runAndRender())
    }
}
