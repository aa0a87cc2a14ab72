// The command line of patronictl: global options and the list of commands.

import ArgumentParser

/// The root command, which holds the global options for all subcommands.
struct Patronictl: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patronictl", abstract: "Manage and monitor Patroni clusters.",
        groupedSubcommands: [
            CommandGroup(
                name: "Status",
                subcommands: [
                    WhyCommand.self, ListCommand.self, TopCommand.self, TopologyCommand.self, HistoryCommand.self,
                    LostCommand.self, ReportCommand.self, VersionCommand.self,
                ]),
            CommandGroup(
                name: "Failover",
                subcommands: [
                    SwitchoverCommand.self, FailoverCommand.self, ReadyCommand.self, WhatIfCommand.self,
                    DrillCommand.self,
                ]),
            CommandGroup(
                name: "Configuration",
                subcommands: [ShowConfigCommand.self, EditConfigCommand.self, ConfigCommand.self, ReloadCommand.self]),
            CommandGroup(
                name: "Maintenance",
                subcommands: [
                    RestartCommand.self, ReinitCommand.self, PauseCommand.self, ResumeCommand.self, FlushCommand.self,
                    UpgradeCommand.self,
                ]),
            CommandGroup(name: "Backup", subcommands: [BackupCommand.self, RestoreCommand.self]),
            CommandGroup(name: "Connection", subcommands: [DSNCommand.self, QueryCommand.self]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    PromoteClusterCommand.self, DemoteClusterCommand.self, KubernetesCommand.self, RemoveCommand.self,
                ]),
        ])

    @Option(name: [.customLong("config-file"), .customShort("c")], help: "Configuration file or directory")
    var configFile: String?

    @Option(
        name: [.customLong("dcs-url"), .customLong("dcs"), .customShort("d")],
        help: "URL of the DCS, such as etcd3://host:2379")
    var storeURL: String?

    @Flag(
        name: [.customLong("insecure"), .customShort("k")],
        help:
            "Do not verify the TLS certificates of the members' REST APIs. With ctl.certfile, skip only the host name check"
    )
    var insecure = false
}

/// A parsed command that can be executed.
protocol ControlCommand: ParsableCommand {
    var patronictl: Patronictl { get }
    /// The exit code when the command fails (CTL-012).
    var failureExitCode: Int32 { get }
    /// The command's complete output if it can be produced without a configuration or a DCS, as for `version` without
    /// arguments. Otherwise nil.
    var outputWithoutDCS: String? { get }
    func execute(_ session: ControlSession) async throws(ControlError)
}

extension ControlCommand {
    var failureExitCode: Int32 { 1 }
    var outputWithoutDCS: String? { nil }
}

/// The role by which a command selects members (CTL-017, CTL-018).
enum MemberRoleFilter: String, CaseIterable, ExpressibleByArgument, Sendable {
    case leader
    case primary
    case standbyLeader = "standby-leader"
    case replica
    case standby
    case any
}

extension ArgumentHelp {
    static var optionalClusterName: Self { "Cluster name (default: the configured scope)" }
}

/// The `--group` option, which applies only to Citus clusters.
struct GroupOption: ParsableArguments {
    @Option(name: .customLong("group"), help: "Citus group number")
    var number: Int?

    /// The error message for a missing `--group` option. It matches Patroni's text exactly, including the typo
    /// (CTL-033, CTL-049).
    static let missingGroupMessage = "For Citus clusters the --group must me specified"
}

struct ForceOption: ParsableArguments {
    @Flag(name: .customLong("force"), help: "Do not prompt for confirmation")
    var isForced = false
}

struct WatchOptions: ParsableArguments {
    @Flag(name: .customShort("W"), help: "Refresh the output every 2 seconds")
    var everyTwoSeconds = false

    @Option(name: [.customShort("w"), .customLong("watch")], help: "Refresh the output at this interval, in seconds")
    var interval: Double?

    mutating func validate() throws {
        if let interval, !(interval >= 0 && interval < 1e6) {
            throw ValidationError("invalid value for --watch: expected a number of seconds from 0 to less than 1000000")
        }
    }

    /// The refresh interval in seconds, or nil to read only once.
    var refreshIntervalSeconds: Double? {
        if let interval, interval > 0 { return interval }
        return everyTwoSeconds ? 2 : nil
    }
}
