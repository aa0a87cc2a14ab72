// The command line of `patroni`.

import ArgumentParser
import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// `patroni [options] [configfile]` (CFG-001, CFG-289 to CFG-297).
package struct PatroniCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "patroni", abstract: "Keeps one PostgreSQL server part of a highly available cluster.",
        discussion: """
            patroni init, join, leave, remove, token and etcd set up a cluster's machines; see patroni init --help.
            patroni replay FILE prints what a member has written down about its decisions, and checks that this version \
            decides the same; see patroni replay --help.
            patroni preflight CONFIG checks what a member needs before it starts; see patroni preflight --help.
            """,
        version: "patroni \(PatroniVersion.text) (\(ProgramVersion.current))")

    @Argument(
        help:
            "The configuration file, or a directory of them; PATRONI_* variables lie over it. With --generate-*: the new file.",
        completion: .file(extensions: ["yml", "yaml"]))
    var configfile: String?

    @Flag(name: .customLong("validate-config"), help: "Check the configuration and end; status 0 when it is right.")
    var validateConfig = false

    @Flag(
        name: [.customShort("i"), .customLong("ignore-listen-port")],
        help: "With --validate-config; ports in use are never held against a configuration.")
    var ignoreListenPort = false

    @Flag(
        name: [.customShort("p"), .customLong("print")],
        help: "With --validate-config: print the local configuration, PATRONI_* variables included.")
    var printsConfiguration = false

    @Flag(
        name: .customLong("generate-sample-config"),
        help: "Write a first configuration file, with #FIXME where only you know, and end.")
    var generateSampleConfig = false

    @Flag(
        name: .customLong("generate-config"),
        help: "The same from a PostgreSQL server that runs here, so that it becomes the first member.")
    var generateConfig = false

    @Option(
        name: .customLong("dsn"),
        help: "With --generate-config: how to log in to that server as a superuser, as key=value key=value.")
    var dsn: String?

    package init() {}

    package func validate() throws {
        if [validateConfig, generateSampleConfig, generateConfig].count(where: \.self) > 1 {
            throw ValidationError(
                "--validate-config, --generate-sample-config and --generate-config exclude each other")
        }
        if dsn != nil, !generateConfig { throw ValidationError("--dsn is for --generate-config") }
    }

    package func run() async throws {
        if generateSampleConfig || generateConfig { return try await generateConfiguration() }
        let configuration: LayeredConfiguration
        do {
            let loader = ConfigurationLoader.capturingEnvironment(path: configfile)
            let loaded = try loader.load()
            if validateConfig { return try await validateAndReport(loaded, loader) }
            do {
                configuration = try LayeredConfiguration(loader: loader, loaded: loaded, at: .current)
            } catch {
                Self.printWarnings(loaded)
                throw error
            }
        } catch let error as ConfigurationError {
            Output.printError("patroni: \(error)")
            throw ExitCode(1)
        }
        let status = await PatroniProgram(configuration).run()
        throw ExitCode(status)
    }

    /// Implements `--validate-config`. It first runs Patroni's validation checks, and then this agent's own startup
    /// checks.
    private func validateAndReport(_ loaded: LocalConfiguration, _ loader: ConfigurationLoader) async throws {
        let errors = await ConfigurationCheck(ignoresListenPorts: ignoreListenPort).errors(in: loaded.values)
        for message in errors { Output.printError(message) }
        if !errors.isEmpty {
            Self.printWarnings(loaded)
            throw ExitCode(1)
        }
        for warning in try LayeredConfiguration(loader: loader, loaded: loaded, at: .current).warnings {
            Output.printError("warning: \(warning)")
        }
        if printsConfiguration { Output.write(YAML.text(.object(loaded.values)), to: STDOUT_FILENO) }
    }

    /// Prints the warnings for a rejected configuration. They can reveal a cause that the error message omits, such as
    /// a stray quote or an invisible character.
    private static func printWarnings(_ loaded: LocalConfiguration) {
        for warning in loaded.warnings + ConfigurationWarnings.warnings(inLocal: loaded.values) {
            Output.printError("warning: \(warning)")
        }
    }

    private func generateConfiguration() async throws {
        do {
            let environment = try ConfigurationLoader.capturingEnvironment(path: nil).load(allowsEmpty: true).values
            try await GenerateConfigurationCommand(environmentSettings: environment).run(
                from: generateConfig ? .runningServer(dsn) : .sample, to: configfile.map { FilePath($0) })
        } catch {
            Output.printError("patroni: \(error)")
            throw ExitCode(1)
        }
    }

    /// Runs the command. Invalid arguments cause exit status 2, as in Patroni (CFG-290).
    static func runOrExit() async {
        do {
            var command = try parseAsRoot(Self.commandLineArguments(droppingFirst: 1))
            if var command = command as? any AsyncParsableCommand { try await command.run() } else { try command.run() }
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            Output.printError(fullMessage(for: error))
            exit(withError: ExitCode(2))
        }
    }

    /// The entry point of the executable, on its main thread.
    package static func start() -> Never {
        AsyncMain.run {
            await dispatchCommandLine()
            exit()
        }
    }

    private static func dispatchCommandLine() async {
        // As PID 1 of a container, the process has to reap children and forward signals (HA-002).
        if SystemInfo.processID == 1 { exit(withError: ExitCode(await ContainerInit().run())) }
        // Dispatch `replay` and `preflight` manually instead of as ArgumentParser subcommands, because any other first
        // argument is the name of a configuration file, as in Patroni.
        switch CommandLine.arguments.dropFirst().first {
        case "replay": ReplayCommand.main(ReplayCommand.commandLineArguments(droppingFirst: 2))
        case "preflight": await PreflightCommand.main(PreflightCommand.commandLineArguments(droppingFirst: 2))
        default: await runOrExit()
        }
    }
}

extension ParsableCommand {
    /// Returns the command-line arguments without the first `count`, which are the executable and subcommand names.
    fileprivate static func commandLineArguments(droppingFirst count: Int) -> [String] {
        OptionNames.separatingEmptyValues(Array(CommandLine.arguments.dropFirst(count)), helpDump: _dumpHelp())
    }
}
