// Dispatches the node setup subcommands, such as `patroni init`. The same argument can also name the agent's
// configuration file, so the two cases are distinguished here.

import ArgumentParser
import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

package struct NodeCommandLine: Sendable {
    private let subcommand: Subcommand
    private let arguments: [String]

    enum Subcommand: String, Sendable, CaseIterable {
        case initialize = "init"
        case join, leave, remove, token, rotate, unregister, etcd, care, door, vip, pooler, recover

        var commandType: any NodeCommand.Type {
            switch self {
            case .initialize: InitCommand.self
            case .join: JoinCommand.self
            case .leave: LeaveCommand.self
            case .remove: RemoveCommand.self
            case .token: TokenCommand.self
            case .rotate: RotateCommand.self
            case .unregister: UnregisterCommand.self
            case .etcd: EtcdCommand.self
            case .care: MaintenanceServiceCommand.self
            case .door: JoinServiceCommand.self
            case .vip: VirtualIPCommand.self
            case .pooler: PoolerCommand.self
            case .recover: RecoverCommand.self
            }
        }
    }

    /// The subcommands that `patroni --help` lists. Only systemd runs `care` and `door`, and only the agent `recover`.
    package static var listedSubcommands: [(name: String, abstract: String)] {
        Subcommand.allCases.filter { ![.care, .door, .recover].contains($0) }
            .map { ($0.rawValue, $0.commandType.configuration.abstract) }
    }

    /// Parses a node setup subcommand. Returns nil if the command line is meant to start the agent: the first argument
    /// is not a subcommand, agent options follow, or the only argument names a configuration file in `directory`.
    package init?(_ arguments: [String], in directory: FilePath = ".") {
        guard let word = arguments.first.flatMap(Subcommand.init) else { return nil }
        let rest = Array(arguments.dropFirst())
        let agentOptions = [
            "--validate-config", "--generate-", "--dsn", "--print", "--ignore-listen-port", "--version",
        ]
        if rest.contains(where: {
            agentOptions.contains(where: $0.hasPrefix) || ["-i", "-p", "-ip", "-pi"].contains($0)
        }) {
            return nil
        }
        if rest.isEmpty, Self.isConfigurationFile(directory.appending(word.rawValue)) { return nil }
        (self.subcommand, self.arguments) = (word, rest)
    }

    /// Returns whether the file contains Patroni settings. The name alone proves nothing: for example, `patroni token >
    /// token` creates a file that is named like a subcommand.
    private static func isConfigurationFile(_ path: FilePath) -> Bool {
        guard let tree = try? ConfigurationLoader(path: path.string, environment: [:]).load().values else {
            return false
        }
        return Schema.localSettings.contains { setting in setting.pathComponents.first.flatMap { tree[$0] } != nil }
    }

    /// Runs the command and exits with status 0 on success, 1 on failure and 2 for invalid arguments.
    package func start() -> Never {
        // Clear the `ETCD*` environment variables, because the etcd tools reject a variable that conflicts with a
        // command-line option.
        for name in EnvironmentVariables.current.keys where name.hasPrefix("ETCD") { unsetenv(name) }
        umask(0o022)
        signal(SIGPIPE, SIG_IGN)
        AsyncMain.run { [self] in
            LogSystem.bootstrap(LogSettings().options)
            let status = await execute()
            LogSystem.flush(within: .seconds(1))
            exit(status)
        }
    }

    /// Returns the full name of the command, such as `patroni etcd restore`.
    func errorPrefix(for command: any NodeCommand) -> String {
        let prefix = "patroni \(subcommand.rawValue)"
        guard type(of: command) != subcommand.commandType, let name = type(of: command).configuration.commandName
        else { return prefix }
        return "\(prefix) \(name)"
    }

    private func execute() async -> Int32 {
        let type = subcommand.commandType
        let command: any NodeCommand
        do {
            var parsed = try type.parseAsRoot(OptionNames.separatingEmptyValues(arguments, helpDump: type._dumpHelp()))
            guard let own = parsed as? any NodeCommand else {
                // `--help` was given.
                try parsed.run()
                return 0
            }
            command = own
        } catch {
            let isHelp = type.exitCode(for: error) == .success
            Output.write(type.fullMessage(for: error) + "\n", to: isHelp ? STDOUT_FILENO : STDERR_FILENO)
            return isHelp ? 0 : 2
        }
        // Subprocesses that run as postgres might not have access to the operator's working directory.
        if SystemInfo.isSuperuser || subcommand != .pooler { _ = chdir("/") }
        do throws(NodeError) { try await command.execute() } catch {
            Output.printError("\(errorPrefix(for: command)): \(error)")
            return 1
        }
        return 0
    }
}

protocol NodeCommand: ParsableCommand, SendableMetatype {
    func execute() async throws(NodeError)
}
