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
        commandName: "patroni", abstract: "Run the high availability agent for one PostgreSQL server.",
        version: "patroni \(PatroniVersion.text) (\(ProgramVersion.current))")

    @Argument(
        help: """
            Configuration file or directory. PATRONI_* environment variables override its settings. With \
            --generate-sample-config or --generate-config, this argument is the output file.
            """,
        completion: .file(extensions: ["yml", "yaml"]))
    var configfile: String?

    @Flag(
        name: .customLong("validate-config"),
        help: "Validate the configuration and exit. The exit status is 0 if it is valid.")
    var validateConfig = false

    @Flag(
        name: [.customShort("i"), .customLong("ignore-listen-port")],
        help: "With --validate-config, ignore ports that are already in use.")
    var ignoreListenPort = false

    @Flag(
        name: [.customShort("p"), .customLong("print")],
        help: """
            With --validate-config, print the local configuration, including settings from PATRONI_* environment \
            variables.
            """
    )
    var printsConfiguration = false

    @Flag(
        name: .customLong("generate-sample-config"),
        help: "Generate a sample configuration file and exit. Values that you must supply are marked #FIXME.")
    var generateSampleConfig = false

    @Flag(
        name: .customLong("generate-config"),
        help: "Generate a configuration file from a running local PostgreSQL server and exit.")
    var generateConfig = false

    @Option(
        name: .customLong("dsn"),
        help: "With --generate-config, the superuser connection string, in \"key=value key=value\" format.")
    var dsn: String?

    package init() {}

    package func validate() throws {
        if [validateConfig, generateSampleConfig, generateConfig].count(where: \.self) > 1 {
            throw ValidationError(
                "options --validate-config, --generate-sample-config and --generate-config cannot be used together")
        }
        if dsn != nil, !generateConfig { throw ValidationError("option --dsn requires --generate-config") }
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
    private static func runOrExit(nodeCommands: [SubcommandSummary]) async {
        do {
            var command = try parseAsRoot(Self.commandLineArguments(droppingFirst: 1))
            if var command = command as? any AsyncParsableCommand { try await command.run() } else { try command.run() }
        } catch {
            // ArgumentParser reports `--help` as an error, and its help text lacks the manually dispatched subcommands.
            let message = fullMessage(for: error)
            if exitCode(for: error) == .success, message.hasPrefix("OVERVIEW:") {
                let subcommands = subcommandHelp(nodeCommands + AgentSubcommand.allCases.map(\.summary))
                return Output.write(message + "\n" + subcommands, to: STDOUT_FILENO)
            }
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            Output.printError(message)
            exit(withError: ExitCode(2))
        }
    }

    /// Returns the `SUBCOMMANDS` section of the help text, with one line per subcommand.
    private static func subcommandHelp(_ subcommands: [SubcommandSummary]) -> String {
        let width = subcommands.map(\.name.count).max() ?? 0
        let lines = subcommands.map { name, abstract in
            "  \(name)\(String(repeating: " ", count: width - name.count))  \(abstract)\n"
        }
        return "SUBCOMMANDS:\n\(lines.joined())\n  Run \"patroni <subcommand> --help\" for help on a subcommand.\n"
    }

    /// The entry point of the executable, on its main thread. `nodeCommands` are the subcommands that the caller
    /// dispatches itself. They are only listed in the help text.
    package static func start(nodeCommands: [SubcommandSummary]) -> Never {
        AsyncMain.run {
            await dispatchCommandLine(nodeCommands: nodeCommands)
            exit()
        }
    }

    private static func dispatchCommandLine(nodeCommands: [SubcommandSummary]) async {
        // As PID 1 of a container, the process has to reap children and forward signals (HA-002).
        if SystemInfo.processID == 1 { exit(withError: ExitCode(await ContainerInit().run())) }
        // Dispatch `replay` and `preflight` manually instead of as ArgumentParser subcommands, because any other first
        // argument is the name of a configuration file, as in Patroni.
        switch CommandLine.arguments.dropFirst().first.flatMap(AgentSubcommand.init) {
        case .replay: ReplayCommand.main(ReplayCommand.commandLineArguments(droppingFirst: 2))
        case .preflight: await PreflightCommand.main(PreflightCommand.commandLineArguments(droppingFirst: 2))
        case nil: await runOrExit(nodeCommands: nodeCommands)
        }
    }
}

/// The name and the one-line description of a subcommand, for `patroni --help`.
package typealias SubcommandSummary = (name: String, abstract: String)

/// The subcommands that ``PatroniCommand`` dispatches.
enum AgentSubcommand: String, CaseIterable {
    case preflight, replay

    var summary: SubcommandSummary {
        switch self {
        case .preflight: (rawValue, PreflightCommand.configuration.abstract)
        case .replay: (rawValue, ReplayCommand.configuration.abstract)
        }
    }
}

extension ParsableCommand {
    /// Returns the command-line arguments without the first `count`, which are the executable and subcommand names.
    fileprivate static func commandLineArguments(droppingFirst count: Int) -> [String] {
        OptionNames.separatingEmptyValues(Array(CommandLine.arguments.dropFirst(count)), helpDump: _dumpHelp())
    }
}
