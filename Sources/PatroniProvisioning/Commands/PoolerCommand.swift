// `patroni pooler`: sets up PgBouncer, and runs its controller.

import ArgumentParser
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPooler
import SystemPackage

struct PoolerCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni pooler", abstract: "Set up PgBouncer, which routes clients to the primary.",
        subcommands: [SetUp.self, Follow.self, AnnounceStop.self, Resume.self])

    func execute() async throws(NodeError) {
        throw NodeError("a subcommand is required\nHINT: Run \"patroni pooler --help\".")
    }

    struct SettingsArgument: ParsableArguments {
        @Argument(
            help: "The controller's configuration file.", completion: .file(),
            transform: { SystemInfo.workingDirectory.pushing(FilePath($0)) })
        var file = PoolerSettings.defaultFile

        func load() throws(NodeError) -> PoolerSettings {
            try NodeError.catching { try PoolerSettings(contentsOf: file) }
        }
    }

    struct SetUp: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "setup", abstract: "Configure and start PgBouncer and its controller on this node.",
            discussion:
                "The agent must be running. Running the command again keeps your settings and the clients' connections."
        )

        @Flag(
            name: .customLong("replace"),
            help: "Replace a PgBouncer configuration that has been edited. A copy is kept.")
        var replace = false

        @Option(name: .customLong("unit"), help: "The agent's systemd unit, if several are running.")
        var unit: String?

        func execute() async throws(NodeError) {
            try await Host.withExclusiveAccess { host throws(NodeError) in
                try await PoolerSetup(host: host, replacesConfiguration: replace).run(forUnit: unit)
            }
        }
    }

    struct Follow: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "follow", abstract: "Run the controller. Used by patroni-pooler.service.")

        @OptionGroup var settings: SettingsArgument

        func execute() async throws(NodeError) {
            let settings = try settings.load()
            let notifier = SystemdNotifier()
            do throws(PoolerError) {
                let controller = try PoolerController(settings, log: Logger(label: "patroni.pooler"))
                try await controller.run { notifier?.notify("READY=1\nWATCHDOG=1") }
            } catch { throw NodeError(error.description) }
        }
    }

    struct AnnounceStop: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "stops",
            abstract: "Pause every PgBouncer if this node is the primary. The agent runs it before it stops PostgreSQL."
        )

        @OptionGroup var settings: SettingsArgument

        func execute() async throws(NodeError) {
            for error in await PoolerClient(try settings.load()).announceStop() { Output.printError(error) }
        }
    }

    struct Resume: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "End a pause that a stopped controller has left. Used by patroni-pooler.service.")

        @OptionGroup var settings: SettingsArgument

        func execute() async throws(NodeError) { await PoolerController.releasePgBouncer(try settings.load()) }
    }
}
