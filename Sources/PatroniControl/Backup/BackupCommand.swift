// The `backup` and `backup list` commands. Patroni has no such commands.

import ArgumentParser
import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Take, list and set up pgBackRest backups",
        subcommands: [
            BackupNowCommand.self, BackupListCommand.self, BackupSetupCommand.self, BackupHandoverCommand.self,
        ],
        defaultSubcommand: BackupNowCommand.self)
}

struct BackupNowCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "now", abstract: "Take a backup of the primary",
        discussion: "The leader's agent takes the backup, so the backup continues if this command is interrupted.")

    enum BackupType: String, CaseIterable, ExpressibleByArgument { case full, diff }

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(help: "Type of the backup (default: full if one is due, otherwise differential)")
    var type: BackupType?

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readClusterForBackup(clusterName, group)
        _ = try view.backupSettings()
        let client = try session.backupClient(of: try view.leaderForBackup())
        try await ControlError.converting { () async throws(BackupError) in
            try await client.backUp(
                type.map { $0 == .full ? .full : .diff } ?? .automatic, report: session.terminal.printLine)
        }
    }
}

struct BackupListCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Show the backups and the time range to which the cluster can be restored")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readClusterForBackup(clusterName, group)
        let settings = try view.backupSettings()
        var firstError: BackupError?
        for member in view.membersWithAPILeaderFirst {
            let client = try session.backupClient(of: member)
            do throws(BackupError) {
                let catalog = try await client.list()
                if let firstError { session.terminal.printError("WARNING: \(firstError)") }
                for error in catalog["errors"]?.array ?? [] {
                    session.terminal.printError("WARNING: \(error.string ?? "")")
                }
                let title = "Stanza \(settings.stanza)" + (settings.repository.map { " in \($0)" } ?? "")
                let table = Self.table(catalog)
                let text =
                    format == .tsv
                    ? table.machineReadableText(.tsv, omittingEmpty: false)
                    : title + "\n" + table.prettyText(rightAligned: ["TL", "Database", "Stored"]) + Self.ranges(catalog)
                return session.show(text, catalog, format)
            } catch { firstError = firstError ?? error }
        }
        throw .failed(firstError?.description ?? "could not list the backups: no member is running")
    }

    private static func table(_ catalog: JSON) -> OutputTable {
        func size(_ bytes: JSON?) -> JSON { .string(ByteCount(bytes?.int ?? 0).humanReadable) }
        let rows = (catalog["backups"]?.array ?? []).map { backup -> [JSON] in
            [
                backup["label"] ?? "", backup["type"] ?? "", .string(time(backup["finished"])),
                backup["timeline"] ?? "",
                size(backup["database_bytes"]), size(backup["stored_bytes"]), backup["status"] ?? "",
            ] + (backup["repository"].map { [$0] } ?? [])
        }
        let columns = ["Backup", "Type", "Finished", "TL", "Database", "Stored", "Status", "Repository"]
        return OutputTable(columns: Array(columns.prefix(rows.first?.count ?? 7)), rows: rows)
    }

    static func ranges(_ catalog: JSON) -> String {
        let lines = (catalog["recoverable"]?.array ?? []).map { range -> String in
            let line =
                "Recoverable from \(time(range["from"])) to \(time(range["to"]))"
                + (range["repository"]?.int.map { " in repo\($0)" } ?? "") + "\n"
            return line + (range["missing_segment"]?.string.map { "Gap: WAL segment \($0) is missing\n" } ?? "")
        }
        return lines.isEmpty
            ? "The current timeline has no usable backup. Run \"patronictl backup\".\n" : lines.joined()
    }

    private static func time(_ value: JSON?) -> String {
        value?.wallTime.map { $0.iso8601(offset: LocalTimeZone.offset(at: $0), separator: " ") } ?? ""
    }
}

extension ControlSession {
    /// Reads one cluster or one Citus group, because each group has its own backups.
    func readClusterForBackup(_ name: String?, _ group: GroupOption) async throws(ControlError) -> ClusterView {
        let view = try await readCluster(scope: try resolveScope(name), group: resolveCitusGroup(group))
        if case .allGroups = view.groupSelection { throw .failed(GroupOption.missingGroupMessage) }
        guard view.cluster.configuration != nil else {
            throw .failed("cluster \"\(view.scope)\" was not found in the DCS")
        }
        return view
    }

    func backupClient(of member: Member) throws(ControlError) -> BackupClient {
        do throws(HTTPFailure) { return BackupClient(try memberClient(), of: member) } catch {
            throw .failed("\(error)")
        }
    }
}

extension ClusterView {
    /// Returns the backup settings in `section`, or by default in the dynamic configuration. Throws if there are none.
    func backupSettings(_ section: JSONObject? = nil) throws(ControlError) -> BackupSettings {
        let dynamic: JSONObject = section.map { ["backup": .object($0)] } ?? cluster.configuration?.values ?? [:]
        let id = ClusterID(namespace: "", scope: scope, citusGroup: groupSelection.group)
        do throws(ConfigurationError) {
            if let settings = try BackupSettings(dynamic: dynamic, cluster: id) { return settings }
        } catch { throw .failed("\(error)") }
        throw .failed(BackupError.notSetUp.description)
    }

    func leaderForBackup() throws(ControlError) -> Member {
        if settings.isStandbyCluster {
            throw .failed("cannot back up a standby cluster\nHINT: Run the command in the primary cluster.")
        }
        guard let leader = cluster.leaderMember else { throw .failed("cluster \"\(scope)\" has no leader") }
        return leader
    }
}

extension ControlError {
    static func converting<Value>(_ body: () async throws(BackupError) -> Value) async throws(ControlError) -> Value {
        do { return try await body() } catch { throw .failed(error.description) }
    }
}
