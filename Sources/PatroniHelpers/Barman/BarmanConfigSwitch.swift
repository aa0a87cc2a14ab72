// `patroni_barman config-switch`: a callback that points Barman at the primary or at a replica after a role change.

import ArgumentParser
import Logging
import PatroniSupport

/// The `config-switch` subcommand. Its options and exit statuses are the same as Patroni's (TOOL-040 to TOOL-043).
struct BarmanConfigSwitch: HelperCommand {
    static let configuration = CommandConfiguration(
        commandName: "config-switch", abstract: "Apply a Barman configuration model, as an on_role_change callback.",
        discussion: """
            Exit status: 0 if the model was applied, 1 if the role does not match --switch-when, 2 if Barman could \
            not apply the model, 3 if pg-backup-api returned no valid response, 4 if the model name is empty.
            """)

    enum Action: String, ExpressibleByArgument, CaseIterable { case roleChange = "on_role_change" }

    enum Role: String, ExpressibleByArgument, CaseIterable {
        case primary, promoted, replica, demoted
        case standbyLeader = "standby_leader"
    }

    enum SwitchCondition: String, ExpressibleByArgument, CaseIterable {
        case promoted, demoted, always

        func matches(_ role: Role) -> Bool {
            switch self {
            case .promoted: role == .primary || role == .promoted
            case .demoted: role == .replica || role == .demoted
            case .always: true
            }
        }
    }

    @ParentCommand var barman: BarmanCommand

    @Argument(help: "Callback name (passed by the agent)") var action: Action
    @Argument(help: "New role of this member (passed by the agent)") var role: Role
    @Argument(help: "Cluster name (passed by the agent)") var cluster: String

    @Option(name: .customLong("barman-server"), help: "Server name in the Barman configuration")
    var barmanServer: String

    @Option(name: .customLong("barman-model"), help: "Barman configuration model to apply")
    var barmanModel: String?

    @Flag(name: .customLong("reset"), help: "Deactivate the active model and restore the server's own configuration")
    var reset = false

    /// The role changes that trigger the Barman configuration switch. The default is `promoted`. Patroni documents a
    /// default but requires the option (TOOL-082).
    @Option(name: .customLong("switch-when"), help: "Role changes that trigger the configuration switch")
    var switchWhen = SwitchCondition.promoted

    @Argument(parsing: .allUnrecognized, help: .hidden) var others: [String] = []

    func validate() throws {
        if (barmanModel != nil) == reset {
            throw ValidationError("exactly one of --barman-model and --reset must be specified")
        }
    }

    func execute() async -> Int32 {
        await barman.withAPI { api in
            guard switchWhen.matches(role) else {
                api.logger.info(
                    """
                    skipping the configuration switch: role "\(role.rawValue)" does not match \
                    --switch-when=\(switchWhen.rawValue)
                    """
                )
                return 1
            }
            if barmanModel == "" {
                api.logger.error("--barman-model must not be empty")
                return 4
            }
            var operation: JSONObject = ["type": "config_switch"]
            if let barmanModel { operation["model_name"] = .string(barmanModel) } else { operation["reset"] = true }
            switch await api.perform(operation, on: barmanServer, pollingEvery: .seconds(5)) {
            case .done:
                let change = barmanModel.map { "applied model \"\($0)\" to" } ?? "reset the configuration of"
                api.logger.info("\(change) Barman server \"\(barmanServer)\"")
                return 0
            case .failed:
                api.logger.error("could not switch the Barman configuration. HINT: Check the log on the Barman host.")
                return 2
            case .noValidResponse: return 3
            }
        }
    }
}
