// `patroni preflight CONFIG`: checks whether a member could start on this host, and reports what is missing.

import ArgumentParser
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The exit status is 0 if the member can start, and 1 otherwise.
struct PreflightCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni preflight", abstract: "Check whether a member can start on this host.",
        discussion:
            """
            Checks the user, the PostgreSQL binaries, the data directory, free space, writable paths, ports, \
            certificates, configured commands, DCS access and latency, clock skew and Kubernetes RBAC permissions. \
            Nothing is modified.

            Exit status: 0 if the member is ready to start, 1 if a check failed.
            """
    )

    @Argument(help: "Configuration file or directory, as passed to the agent.")
    var configfile: String?

    @Flag(name: .customLong("json"), help: "Print the results as JSON.")
    var json = false

    @Option(name: .customLong("timeout"), help: "Total timeout for the DCS checks, in seconds.")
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
