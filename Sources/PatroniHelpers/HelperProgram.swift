// The helper programs that Patroni configurations refer to, such as `patroni_barman`. Each is the agent's executable
// invoked under a different name.

import ArgumentParser
import Glibc
import Logging
import PatroniPlatform
import SystemPackage

/// The helper that the executable runs when it is invoked under one of these names (TOOL-004 to TOOL-006).
package enum HelperProgram: String, Sendable, CaseIterable {
    case barman = "patroni_barman"
    case walERestore = "patroni_wale_restore"
    case aws = "patroni_aws"

    /// Identifies the helper by the path with which the process was invoked.
    package init?(startedAs path: String?) {
        guard let name = path.map({ FilePath($0).fileName }) else { return nil }
        self.init(rawValue: String(name))
    }

    /// Runs the helper with the process's arguments and exits.
    package func start() -> Never {
        AsyncMain.run { [self] in
            var options = LogOptions()
            options.level = "INFO"
            LogSystem.bootstrap(options)
            let status = await run(arguments: Array(CommandLine.arguments.dropFirst()))
            exit(status)
        }
    }

    func run(arguments: [String]) async -> Int32 {
        // The agent passes `--connstring=` if there is no leader. ArgumentParser requires an empty value to be a
        // separate argument.
        let arguments = arguments.flatMap { word in
            word.hasPrefix("--") && word.firstIndex(of: "=") == word.indices.last
                ? [String(word.dropLast()), ""] : [word]
        }
        switch self {
        case .barman: return await BarmanCommand.parseAndExecute(arguments)
        case .walERestore: return await WALERestoreCommand.parseAndExecute(arguments)
        case .aws: return await AWSCallback.run(arguments: arguments)
        }
    }
}

/// A helper program's command that can be executed once its arguments are parsed.
protocol HelperCommand: ParsableCommand {
    /// Runs the command and returns the exit status.
    func execute() async -> Int32
}

extension ParsableCommand {
    /// Returns the help text that the arguments request, or nil if they request none. ArgumentParser never reaches a
    /// subcommand if a required option of its parent is missing, so it would print the parent's help or an error.
    static func requestedHelp(in arguments: [String]) -> String? {
        let words = arguments.prefix { $0 != "--" }
        let subcommands = configuration.subcommands
        let isHelpCommand = words.first == "help" && !subcommands.isEmpty
        guard isHelpCommand || words.contains("--help") || words.contains("-h") else { return nil }
        for word in words {
            if let subcommand = subcommands.first(where: { $0.configuration.commandName == word }) {
                return helpMessage(for: subcommand)
            }
        }
        return helpMessage()
    }

    /// Parses and runs a command line and returns the exit status. Invalid arguments return 2, as in Patroni, and a
    /// missing subcommand returns 255 (TOOL-033).
    static func parseAndExecute(_ arguments: [String]) async -> Int32 {
        if let help = requestedHelp(in: arguments) {
            Output.write(help + "\n", to: STDOUT_FILENO)
            return 0
        }
        do {
            var parsed = try parseAsRoot(arguments)
            if let command = parsed as? any HelperCommand { return await command.execute() }
            if parsed is Self {
                Output.write(helpMessage() + "\n", to: STDOUT_FILENO)
                return 255
            }
            // A built-in command of ArgumentParser.
            try parsed.run()
            return 0
        } catch {
            guard exitCode(for: error) == .success else {
                Output.printError(fullMessage(for: error))
                return 2
            }
            Output.write(fullMessage(for: error) + "\n", to: STDOUT_FILENO)
            return 0
        }
    }
}
