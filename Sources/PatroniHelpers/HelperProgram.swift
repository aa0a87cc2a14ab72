// Programs that Patroni's configurations name beside the agent: the agent's own executable under other names.

import ArgumentParser
import Glibc
import Logging
import PatroniPlatform
import SystemPackage

/// The program that `patroni` becomes when it is started by one of these names (TOOL-004 to TOOL-006).
package enum HelperProgram: String, Sendable, CaseIterable {
    case barman = "patroni_barman"
    case walERestore = "patroni_wale_restore"
    case aws = "patroni_aws"

    /// Recognizes the program by the path that the process was started with.
    package init?(startedAs path: String?) {
        guard let name = path.map({ FilePath($0).fileName }) else { return nil }
        self.init(rawValue: String(name))
    }

    /// Runs the command line, and ends the process.
    package func start() -> Never {
        AsyncMain.run { [self] in
            var options = LogOptions()
            options.level = "INFO"
            LogSystem.bootstrap(options)
            let status = await status(of: Array(CommandLine.arguments.dropFirst()))
            exit(status)
        }
    }

    func status(of arguments: [String]) async -> Int32 {
        // The agent passes `--connstring=` when there is no leader. The parser wants an empty value as an argument of
        // its own.
        let arguments = arguments.flatMap { word in
            word.hasPrefix("--") && word.firstIndex(of: "=") == word.indices.last
                ? [String(word.dropLast()), ""] : [word]
        }
        switch self {
        case .barman: return await BarmanCommand.status(of: arguments)
        case .walERestore: return await WALERestoreCommand.status(of: arguments)
        case .aws: return await AWSCallback.status(of: arguments)
        }
    }
}

/// A parsed command line.
protocol HelperCommand: ParsableCommand {
    /// Runs the command, and returns the exit status.
    func carryOut() async -> Int32
}

extension ParsableCommand {
    /// Wrong arguments end with status 2, as with Patroni's programs; a missing command with 255 (TOOL-033).
    static func status(of arguments: [String]) async -> Int32 {
        do {
            var parsed = try parseAsRoot(arguments)
            if let command = parsed as? any HelperCommand { return await command.carryOut() }
            if parsed is Self {
                Output.write(helpMessage() + "\n", to: STDOUT_FILENO)
                return 255
            }
            // `--help` was given.
            try parsed.run()
            return 0
        } catch {
            guard exitCode(for: error) == .success else {
                Output.complain(fullMessage(for: error))
                return 2
            }
            Output.write(fullMessage(for: error) + "\n", to: STDOUT_FILENO)
            return 0
        }
    }
}
