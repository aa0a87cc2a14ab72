// `patroni_barman config-switch`: a callback that points Barman at the primary or at a replica after a role change.

import ArgumentParser
import Logging
import PatroniSupport

/// The `config-switch` subcommand. Its options and exit statuses are the same as Patroni's (TOOL-040 to TOOL-043).
struct BarmanConfigSwitch: HelperCommand {
    static let configuration = CommandConfiguration(
        commandName: "config-switch", abstract: "Applies one of Barman's configuration models; for on_role_change.",
        discussion: """
            Exit status: 0 applied, 1 not meant for this role, 2 Barman could not apply it, 3 Barman's API gives no useful \
            answer, 4 no model was named.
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

    @Argument(help: "What happened; the agent says so") var action: Action
    @Argument(help: "This member's new role; the agent says so") var role: Role
    @Argument(help: "The cluster; the agent says so") var cluster: String

    @Option(name: .customLong("barman-server"), help: "Barman's name of the server")
    var barmanServer: String

    @Option(name: .customLong("barman-model"), help: "The model to apply")
    var barmanModel: String?

    @Flag(name: .customLong("reset"), help: "Apply none: the server's own configuration counts again")
    var reset = false

    /// The role changes that trigger the Barman configuration switch. The default is `promoted`. Patroni documents a
    /// default but requires the option (TOOL-082).
    @Option(name: .customLong("switch-when"), help: "Which new roles are meant")
    var switchWhen = SwitchCondition.promoted

    @Argument(parsing: .allUnrecognized, help: .hidden) var others: [String] = []

    func validate() throws {
        if (barmanModel != nil) == reset { throw ValidationError("give either --barman-model or --reset") }
    }

    func execute() async -> Int32 {
        await barman.withAPI { api in
            guard switchWhen.matches(role) else {
                api.logger.info("nothing to do for the role \(role.rawValue): --switch-when is \(switchWhen.rawValue)")
                return 1
            }
            if barmanModel == "" {
                api.logger.error("--barman-model is empty")
                return 4
            }
            var operation: JSONObject = ["type": "config_switch"]
            if let barmanModel { operation["model_name"] = .string(barmanModel) } else { operation["reset"] = true }
            switch await api.perform(operation, on: barmanServer, pollingEvery: .seconds(5)) {
            case .done:
                api.logger.info("Barman's configuration of \(barmanServer): \(barmanModel ?? "its own again")")
                return 0
            case .failed:
                api.logger.error("Barman could not change its configuration; its own log says why")
                return 2
            case .noValidResponse: return 3
            }
        }
    }
}
