// The options of `init` that take the new cluster's data from a backup or from another cluster.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct DataSourceOptions: ParsableArguments {
    @Option(
        name: .customLong("restore-from"),
        help: ArgumentHelp(
            """
            Restore the data from this pgBackRest repository, a path or an S3 URL. Credentials are read from the \
            PATRONI_BACKUP_* environment variables.
            """, valueName: "repository"))
    var repository: String?

    @Option(
        name: .customLong("restore-stanza"),
        help: ArgumentHelp("With --restore-from, the stanza to restore if there are several.", valueName: "name"))
    var stanza: String?

    @Option(
        name: .customLong("to"),
        help: ArgumentHelp(
            "With --restore-from, recover to this time, restore point, LSN or xid:ID. (default: the end of the archive)",
            valueName: "target"))
    var target: String?

    @Option(
        name: .customLong("before"),
        help: ArgumentHelp(
            "Like --to, but without the commit at that time or of that transaction.", valueName: "target"))
    var exclusiveTarget: String?

    @Option(
        name: .customLong("backup"),
        help: ArgumentHelp("With --restore-from, use only this backup.", valueName: "label"))
    var backupLabel: String?

    @Option(name: .customLong("timeline"), help: "With --restore-from, follow this timeline.")
    var timeline: UInt32?

    @Option(
        name: .customLong("standby-of"),
        help: ArgumentHelp(
            "Create a standby cluster that replicates from the cluster at HOST[:PORT][,...].", valueName: "hosts"))
    var sourceHosts: String?

    @Option(
        name: .customLong("source-config"),
        help: ArgumentHelp(
            """
            With --standby-of, a copy of the source's patroni.yml, from which the PostgreSQL credentials are read. \
            (default: the PATRONI_SUPERUSER_* and PATRONI_REPLICATION_* environment variables)
            """, valueName: "file"), completion: .file(),
        transform: { SystemInfo.workingDirectory.pushing(FilePath($0)) })
    var sourceConfiguration: FilePath?

    @Option(
        name: .customLong("source-ca"),
        help: ArgumentHelp("With --standby-of, the CA certificate of the source's servers.", valueName: "file"),
        completion: .file(), transform: { SystemInfo.workingDirectory.pushing(FilePath($0)) })
    var sourceCA: FilePath?

    @Option(
        name: .customLong("source-slot"),
        help: ArgumentHelp("With --standby-of, the physical replication slot on the source.", valueName: "name"))
    var sourceSlot: String?

    var isSpecified: Bool { repository != nil || sourceHosts != nil }

    func validate() throws {
        if repository != nil, sourceHosts != nil {
            throw ValidationError("--restore-from cannot be used with --standby-of")
        }
        if repository == nil, stanza != nil || target != nil || timeline != nil {
            throw ValidationError("--restore-stanza, --to and --timeline require --restore-from")
        }
        if repository == nil, exclusiveTarget != nil || backupLabel != nil {
            throw ValidationError("--before and --backup require --restore-from")
        }
        if target != nil, exclusiveTarget != nil { throw ValidationError("--to cannot be used with --before") }
        if sourceHosts == nil, sourceConfiguration != nil || sourceCA != nil || sourceSlot != nil {
            throw ValidationError("--source-config, --source-ca and --source-slot require --standby-of")
        }
        if sourceHosts != nil, sourceCA == nil { throw ValidationError("--standby-of requires --source-ca") }
    }

    /// The arguments that a resumed `init` must repeat.
    var arguments: [String] {
        guard isSpecified else { return [] }
        return [repository, stanza, target, timeline.map(String.init), sourceHosts, sourceSlot].map { $0 ?? "" }
            + [exclusiveTarget.map { "before " + $0 }, backupLabel].compactMap(\.self)
    }

    func matchesFirstRun(of node: NodeRecord) -> Bool {
        node.unfinishedSetupPlan.map { $0.dataSourceArguments == arguments } ?? true
    }

    /// Throws if the setup has finished with another source or target, because a repeated `init` restores nothing.
    func requireSameAsFinishedRun(of node: NodeRecord, on host: Host) throws(NodeError) {
        guard isSpecified, node.unfinishedSetupPlan == nil else { return }
        guard node.dataSourceArguments ?? arguments == arguments else {
            throw NodeError(
                """
                cannot use another source or target: this node already has the data of cluster "\(node.scope)"
                HINT: Run "patroni leave --force", move the data directory away, and run this command again.
                """)
        }
        host.printLine("Cluster \"\(node.scope)\" is already set up, and keeps its data.")
    }

    /// Checks the source, and adds it to the plan. Replaces the plan's binaries unless `binDirectory` is given.
    /// Returns lines for the description of the plan.
    func apply(to plan: inout SetupPlan, binDirectory: String?, on host: Host) async throws(NodeError) -> [String] {
        plan.dataSourceArguments = arguments
        let environment = ProcessEnvironment.read()
        func selectBinaries(version: Int) async throws(NodeError) {
            let directory = try await SetupPreflight(host: host).findBinDirectory(version: version, given: binDirectory)
            plan.settings.set(.string(directory.string), at: ["postgresql", "bin_dir"])
            plan.settings.set(.none, at: ["bootstrap", "initdb"])
        }
        if let sourceHosts, let sourceCA {
            let source = try await StandbySource(
                hosts: sourceHosts, slot: sourceSlot, caFile: sourceCA,
                loader: ConfigurationLoader(path: sourceConfiguration?.string, environment: environment), on: host)
            try await selectBinaries(version: source.majorVersion)
            return source.apply(to: &plan, host.layout)
        }
        guard let repository else { return [] }
        let input: RestoreTargetInput
        do throws(RestoreTargetError) {
            let text = target ?? exclusiveTarget ?? "latest"
            input = try await offPool {
                [now = host.time.wallTime, isExclusive = exclusiveTarget != nil] () throws(RestoreTargetError) in
                try RestoreTargetInput(text, isExclusive: isExclusive, now: now, zones: .system)
            }
        } catch { throw NodeError("\(error)") }
        if let notice = input.notice { host.printLine(notice) }
        var source = RestoreSource(
            repository: try NodeError.catching { try BackupRepository(repository) },
            credentials: BackupCredentials(environment: environment))
        try await selectBinaries(
            version: try await source.selectStanza(stanza, for: input.target, backup: backupLabel, in: plan, on: host))
        let summary = try await source.planRecovery(
            to: input.target, timeline: timeline.map { Timeline($0) }, backup: backupLabel, in: plan, on: host)
        plan.restoreSource = source
        return summary
    }
}
