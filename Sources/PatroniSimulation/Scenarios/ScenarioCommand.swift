// `patroni-simulator tell`: runs a scenario and prints its trace.

import ArgumentParser
import PatroniPlatform
import SystemPackage

struct ScenarioCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tell", abstract: "Tells what happens in a scenario, as Tests/SimulationTests/Scenarios has them.")

    @Argument(help: "The file of the scenario.") var file: String

    func run() throws {
        let scenario = try Scenario(try FileReading.text(FilePath(file)))
        Output.line(scenario.runAndRender())
    }
}
