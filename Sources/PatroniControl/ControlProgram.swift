// The entry point of patronictl, which parses the arguments, runs the command and returns its exit code.

import ArgumentParser
import Glibc
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The `patronictl` binary.
package enum ControlProgram {
    /// Whether the binary was invoked as `patronictl`, optionally with a version suffix. Packages install `patronictl`
    /// as a link to `patroni`, because the two programs share most of their code.
    package static func isPatronictl(executablePath path: String?) -> Bool {
        FilePath(path ?? "").fileName.hasPrefix("patronictl")
    }

    package static var commandNames: [String] {
        Patronictl.configuration.subcommands.compactMap { $0.configuration.commandName }
    }

    /// The synchronous entry point, which runs ``main()``. Call it before the process starts any Swift task.
    package static func start() -> Never { AsyncMain.run { await main() } }

    /// Runs the command given on the command line and exits.
    package static func main() async -> Never {
        // On Ctrl-C, print "Aborted!" and exit with status 1, as Patroni's patronictl does. A signal handler can call
        // only async-signal-safe functions such as `write` and `_exit`.
        signal(SIGINT) { _ in
            _ = write(STDERR_FILENO, "\nAborted!\n", 10)
            _exit(1)
        }
        signal(SIGPIPE, SIG_IGN)
        let code = await run(
            Array(CommandLine.arguments.dropFirst()), environment: ProcessEnvironment.read(),
            terminal: StandardTerminal(), bootstrapsLog: true)
        exit(code)
    }

    /// Runs a command with the given arguments and environment, and returns the exit code (CTL-012).
    static func run(
        _ arguments: [String], environment: [String: String], terminal: any Terminal, bootstrapsLog: Bool = false,
        systemDirectory: FilePath = "/etc/patroni"
    ) async -> Int32 {
        let command: any ControlCommand
        switch parse(arguments, terminal) {
        case .command(let parsed): command = parsed
        case .exitWithCode(let code): return code
        }
        if let answer = command.outputWithoutDCS {
            terminal.printLine(answer)
            return 0
        }
        if bootstrapsLog { LogSystem.bootstrap(logOptions(environment)) }
        let logger = Logger(label: "patronictl")
        do throws(ControlError) {
            let session = ControlSession(
                terminal: terminal,
                configuration: try configuration(command.patronictl, environment, systemDirectory, logger),
                logger: logger)
            try await session.run(command)
            return 0
        } catch {
            if bootstrapsLog { LogSystem.flush(within: .seconds(1)) }
            if let message = error.message { terminal.printError(message) }
            return error.exitCode(failure: command.failureExitCode)
        }
    }

    private enum CommandLineParseResult {
        case command(any ControlCommand)
        case exitWithCode(Int32)
    }

    private static func parse(_ arguments: [String], _ terminal: any Terminal) -> CommandLineParseResult {
        do {
            let parsed = try Patronictl.parseAsRoot(ShortOptionSplitter.splitArguments(arguments))
            if let command = parsed as? any ControlCommand { return .command(command) }
            // No command was given, or `--help` was requested.
            var other = parsed
            if parsed is Patronictl {
                terminal.printError(Patronictl.helpMessage())
                return .exitWithCode(2)
            }
            try other.run()
            return .exitWithCode(0)
        } catch {
            let text = Patronictl.fullMessage(for: error)
            guard Patronictl.exitCode(for: error) == .success else {
                terminal.printError(text)
                return .exitWithCode(2)
            }
            terminal.printLine(text)
            return .exitWithCode(0)
        }
    }

    /// Returns the log options. The log level comes only from environment variables, not from the configuration file
    /// (CTL-011).
    private static func logOptions(_ environment: [String: String]) -> LogOptions {
        var options = LogOptions()
        options.format = "%(asctime)s - %(levelname)s - %(message)s"
        options.level = "WARNING"
        for name in ["LOGLEVEL", "PATRONI_LOGLEVEL", "PATRONI_LOG_LEVEL"] {
            options.level = environment[name] ?? options.level
        }
        return options
    }

    private static func configuration(
        _ options: Patronictl, _ environment: [String: String], _ systemDirectory: FilePath, _ logger: Logger
    ) throws(ControlError) -> PatronictlConfiguration {
        let named = options.configFile ?? environment["PATRONICTL_CONFIG_FILE"]
        let path = named ?? defaultConfigurationFile(environment).string
        if access(path, R_OK) != 0, named != nil {
            throw .failed(
                "Provided config file \(path) not existing or no read rights."
                    + " Check the -c/--config-file parameter")
        }
        let url = options.storeURL ?? environment["DCS_URL"]
        var local = try load(path, environment)
        let hasOwnConfiguration =
            FileReading.exists(FilePath(path)) || url != nil || environment["PATRONI_CONFIGURATION"]?.isEmpty == false
            || DCSSettings.isConfigured(in: local.values)
        if !hasOwnConfiguration, try containsConfiguration(systemDirectory) {
            local = try load(systemDirectory.string, environment)
        }
        for warning in local.warnings { logger.warning("\(warning)") }
        if let scope = local.values["scope"]?.string, let name = local.values["name"]?.string,
            FileReading.exists(FilePath(RotationRecord.missedRotationMarkerPath(scope: scope)))
        {
            logger.warning("\(RotationRecord.missedRotationMessage(node: name))")
        }
        var tree = local.values
        if let url { tree = try DCSURLOption.apply(url, to: tree) }
        do throws(ConfigurationError) {
            return try PatronictlConfiguration(local: tree, insecure: options.insecure)
        } catch { throw .failed(error.description) }
    }

    private static func load(_ path: String, _ environment: [String: String]) throws(ControlError) -> LocalConfiguration
    {
        do throws(ConfigurationError) {
            return try ConfigurationLoader(path: path, environment: environment).load(allowsEmpty: true)
        } catch { throw .failed(error.description) }
    }

    /// Whether the directory exists and contains a YAML file. Throws if this user cannot read it.
    private static func containsConfiguration(_ directory: FilePath) throws(ControlError) -> Bool {
        guard FileReading.exists(directory) else { return false }
        let names = (try? FileReading.entryNames(in: directory))?.filter {
            $0.hasSuffix(".yml") || $0.hasSuffix(".yaml")
        }
        guard let names, names.allSatisfy({ access(directory.appending($0).string, R_OK) == 0 }) else {
            throw .failed(
                "could not read the configuration in \"\(directory)\"\n"
                    + "HINT: Run patronictl as root or postgres, or specify a configuration file with -c.")
        }
        return !names.isEmpty
    }

    private static func defaultConfigurationFile(_ environment: [String: String]) -> FilePath {
        // If `XDG_CONFIG_HOME` is set but empty, the root directory is used.
        let directory = environment["XDG_CONFIG_HOME"] ?? (environment["HOME"] ?? "~") + "/.config"
        return FilePath(directory.isEmpty ? "/" : directory).appending("patroni/patronictl.yaml")
    }
}
