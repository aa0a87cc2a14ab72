// `patroni_barman recover`: restores a backup as this member's data directory, to create a replica or a cluster.

import ArgumentParser
import Logging
import PatroniSupport

/// The `recover` subcommand. Its options and exit statuses are the same as Patroni's (TOOL-037 to TOOL-039).
struct BarmanRecover: HelperCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover", abstract: "Restores a backup into this machine's data directory.",
        discussion: "Exit status: 0 restored, 1 Barman could not restore it, 2 Barman's API gives no useful answer.")

    @ParentCommand var barman: BarmanCommand

    @Option(name: .customLong("barman-server"), help: "Barman's name of the server whose backup it is")
    var barmanServer: String

    @Option(name: .customLong("backup-id"), help: "Which backup; whatever barman recover understands")
    var backupID = "latest"

    @Option(name: .customLong("ssh-command"), help: "How Barman's machine reaches this one, e.g. \"ssh postgres@here\"")
    var sshCommand: String

    @Option(name: [.customLong("data-directory"), .customLong("datadir")], help: "Where it goes; the agent says so")
    var dataDirectory: String

    @Option(name: .customLong("loop-wait"), help: "Seconds between two looks at how far it is")
    var loopWait = 10

    /// Accepts and ignores the additional options that the agent passes to every replica creation or bootstrap method
    /// (TOOL-032).
    @Argument(parsing: .allUnrecognized, help: .hidden) var others: [String] = []

    func execute() async -> Int32 {
        await barman.withAPI { api in
            let operation: JSONObject = [
                "type": "recovery", "backup_id": .string(backupID), "remote_ssh_command": .string(sshCommand),
                "destination_directory": .string(dataDirectory),
            ]
            switch await api.perform(operation, on: barmanServer, pollingEvery: .seconds(max(0, loopWait))) {
            case .done:
                api.logger.info("the backup \(backupID) of \(barmanServer) has been restored")
                return 0
            case .failed:
                api.logger.error("Barman could not restore the backup; its own log says why")
                return 1
            case .noValidResponse: return 2
            }
        }
    }
}
