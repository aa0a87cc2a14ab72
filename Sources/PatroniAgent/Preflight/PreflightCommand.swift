// `patroni preflight CONFIG`: checks whether a member could start on this host, and reports what is missing.

import ArgumentParser
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The exit status is 0 if the member can start, and 1 otherwise.
struct PreflightCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni preflight", abstract: "Check what a member needs, before it starts; nothing is changed.",
        discussion: """
            Looks at the user, the programs, the data directory and its volume, ports, places to write to, the store \
            and how fast it answers, clocks, rights in Kubernetes. Exit status: 0 ready, 1 not ready.
            """)

    @Argument(help: "The configuration file, or a directory of them, as patroni itself gets it.")
    var configfile: String?

    @Flag(name: .customLong("json"), help: "Print one JSON document instead.")
    var json = false

    @Option(name: .customLong("timeout"), help: "Seconds that the store may take in all.")
    var timeout = 15

    func run() async throws {
        LogSystem.bootstrap(LogSettings().options)
        let report = await report()
        Output.write(json ? report.json.text(.spaceAfterSeparators) + "\n" : report.text, to: 1)
        if report.exitStatus != 0 { throw ExitCode(report.exitStatus) }
    }

    private func report() async -> PreflightReport {
        let configuration: LayeredConfiguration
        do throws(ConfigurationError) {
            let loader = ConfigurationLoader.capturingEnvironment(path: configfile)
            configuration = try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current)
        } catch {
            return PreflightReport(findings: [PreflightFinding("configuration", .failure, "\(error)")])
        }
        return await Preflight(configuration: configuration, dcsTimeout: .seconds(Int64(max(1, timeout)))).run()
    }
}
