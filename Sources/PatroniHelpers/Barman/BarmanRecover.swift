// `patroni_barman recover`: restores a backup as this member's data directory, to create a replica or a cluster.

import ArgumentParser
import Logging
import PatroniSupport

/// The `recover` subcommand. Its options and exit statuses are the same as Patroni's (TOOL-037 to TOOL-039).
struct BarmanRecover: HelperCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover", abstract: "Restore a Barman backup into the data directory on this host.",
        discussion:
            """
            Exit status: 0 if the backup was restored, 1 if Barman could not restore it, 2 if pg-backup-api \
            returned no valid response.
            """
    )

    @ParentCommand var barman: BarmanCommand

    @Option(name: .customLong("barman-server"), help: "Server name in the Barman configuration")
    var barmanServer: String

    @Option(name: .customLong("backup-id"), help: "Backup to restore: any ID that \"barman recover\" accepts")
    var backupID = "latest"

    @Option(
        name: .customLong("ssh-command"),
        help: "SSH command that the Barman host uses to connect to this host, such as \"ssh postgres@pg1\"")
    var sshCommand: String

    @Option(
        name: [.customLong("data-directory"), .customLong("datadir")],
        help: "Data directory to restore into (passed by the agent)")
    var dataDirectory: String

    @Option(name: .customLong("loop-wait"), help: "Seconds between checks of the restore status")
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
                api.logger.info("restored backup \"\(backupID)\" of Barman server \"\(barmanServer)\"")
                return 0
            case .failed:
                api.logger.error("could not restore the backup. HINT: Check the log on the Barman host.")
                return 1
            case .noValidResponse: return 2
            }
        }
    }
}
