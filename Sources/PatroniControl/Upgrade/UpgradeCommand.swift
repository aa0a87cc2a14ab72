// The `upgrade` command, which upgrades the cluster to a new major version of PostgreSQL. Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import SystemPackage

struct UpgradeCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Upgrade the cluster to a new major version of PostgreSQL",
        discussion: """
            The upgrade starts only after a successful rehearsal (dry run) on all members. Progress is stored in the \
            DCS, so the upgrade continues if this command or an agent is interrupted. If the upgrade fails before the \
            switch to the new version, the old version is restarted.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(
        help: ArgumentHelp(
            "The new major version, such as 17. Optional with --continue and --abort", valueName: "version"))
    var versionText: String?
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var force: ForceOption
    @Flag(
        name: .customLong("check"),
        help: "Only rehearse the upgrade (dry run). Exits with status 1 if the cluster is not ready")
    var check = false
    @Flag(name: .customLong("continue"), help: "Monitor the upgrade in progress, or retry a failed upgrade")
    var goesOn = false
    @Flag(
        name: .customLong("abort"),
        help: "Cancel the upgrade and keep the old version. Not possible after the switch to the new version")
    var abort = false
    @Option(
        name: .customLong("bin-dir"),
        help: "Directory of the new PostgreSQL binaries on all members (default: the standard package locations)")
    var binDir: String?
    @Flag(
        name: .customLong("manual-reinit"),
        help:
            """
            Upgrade even if no replica has disk space for both versions. You must then run "patronictl reinit" \
            for one replica
            """
    )
    var manualReinit = false
    @Flag(
        name: .customLong("copy-replicas"),
        help: "Make every replica take a base backup instead of keeping its table files")
    var copiesReplicas = false
    @Flag(
        name: .customLong("link-last-replica"),
        help: "Let every replica keep its table files at once, so that no copy of the old cluster remains")
    var linksLastReplica = false

    private var version: Int? { versionText.flatMap { Int($0) } }

    mutating func validate() throws {
        if goesOn || abort, version == nil, clusterName == nil { (clusterName, versionText) = (versionText, nil) }
        if [check, goesOn, abort].count(where: \.self) > 1 {
            throw ValidationError("--check, --continue and --abort are mutually exclusive options")
        }
        if copiesReplicas, linksLastReplica {
            throw ValidationError("--copy-replicas and --link-last-replica are mutually exclusive options")
        }
        if versionText == nil, !goesOn, !abort {
            throw ValidationError("missing target version: specify the new major version, such as 17")
        }
        if versionText != nil, !(10...999).contains(version ?? 0) {
            throw ValidationError("invalid version \"\(versionText ?? "")\": expected a major version, such as 17")
        }
        if let binDir, FilePath(binDir).isRelative { throw ValidationError("--bin-dir must be an absolute path") }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let (monitor, last) = (try ReplacementMonitor<MajorUpgrade>(view, session), view.cluster.upgrade)
        if abort { return try await monitor.cancel() }
        if goesOn {
            guard let last else { throw .failed("there is no upgrade to continue") }
            if last.isInProgress || last.step == .done { return try await monitor.printProgressUntilFinished(last) }
        }
        guard let version = version ?? last?.targetVersion else {
            throw .failed("missing target version: specify the new major version, such as 17")
        }
        let request = UpgradeRequest(version: version, binDirectory: binDir ?? (goesOn ? last?.binDirectory : nil))
        session.terminal.printLine(
            "Rehearsing the upgrade to PostgreSQL \(version) on all members. Clients are not affected.")
        var precheck = await ReplacementPrecheck(.upgrade, view, monitor.operations, session)
        var plan = MajorUpgrade(request, in: view.cluster)
        plan.linking = await precheck.checkUpgrade(
            request, replicas: replicaMethod(retrying: goesOn ? last : nil), reinitializesManually: manualReinit)
        let downtime = precheck.downtimeText(isLinking: plan.linking != nil)
        try precheck.printResult(
            ifPassed: "Ready to upgrade to PostgreSQL \(version). Estimated write downtime: \(downtime).")
        if check { return }
        if !force.isForced {
            try await session.terminal.requireConfirmation(
                """
                A completed upgrade cannot be undone. Are you sure you want to upgrade cluster \(view.scope) to \
                PostgreSQL \(version)?
                """,
                else: "Aborted upgrade")
        }
        try await monitor.start(plan, after: last)
    }

    /// Without an option, a retry keeps the method of the failed plan.
    private func replicaMethod(retrying last: MajorUpgrade?) -> ReplicaMethod {
        if copiesReplicas { return .copy(because: "base backups were requested") }
        if linksLastReplica || last?.linking?.linksLastReplica == true { return .linkLastReplica }
        return last != nil && last?.linking == nil
            ? .copy(because: "the previous attempt did not link any replica") : .link
    }
}
