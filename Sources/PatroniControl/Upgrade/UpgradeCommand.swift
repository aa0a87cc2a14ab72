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
            Rehearses the upgrade on all members first, and begins only if the rehearsal succeeds. The members follow a plan in the \
            DCS and continue if this command or an agent is interrupted. A failure before the commit point restarts the old version.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(
        help: ArgumentHelp(
            "The new major version, such as 17. Optional with --continue and --abort", valueName: "version"))
    var versionText: String?
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var force: ForceOption
    @Flag(name: .customLong("check"), help: "Only rehearse the upgrade. Exits with status 1 if it cannot begin")
    var check = false
    @Flag(name: .customLong("continue"), help: "Watch the upgrade that is under way, or try one that has failed again")
    var goesOn = false
    @Flag(name: .customLong("abort"), help: "Go back to the old version, while it is still possible")
    var abort = false
    @Option(
        name: .customLong("bin-dir"),
        help: "Folder of the new version's programs on all members; default: where packages have them")
    var binDir: String?
    @Flag(
        name: .customLong("manual-reinit"),
        help: "Begin even if no replica has space for both versions. You then run reinit on one replica")
    var manualReinit = false

    private var version: Int? { versionText.flatMap { Int($0) } }

    mutating func validate() throws {
        if goesOn || abort, version == nil, clusterName == nil { (clusterName, versionText) = (versionText, nil) }
        if [check, goesOn, abort].count(where: \.self) > 1 {
            throw ValidationError("--check, --continue and --abort exclude each other")
        }
        if versionText == nil, !goesOn, !abort { throw ValidationError("name the new major version, such as 17") }
        if versionText != nil, !(10...999).contains(version ?? 0) {
            throw ValidationError("the version is a whole number such as 17")
        }
        if let binDir, FilePath(binDir).isRelative { throw ValidationError("--bin-dir needs a whole path") }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let monitor = UpgradeMonitor(
            dcs: try session.dcsClient(scope: view.scope, group: view.groupSelection.group), session: session)
        let last = try await monitor.readUpgradePlan()
        if abort { return try await cancel(last, monitor, session) }
        if goesOn {
            guard let last else { throw .failed("there has been no upgrade") }
            if last.isInProgress { return try await monitor.printProgressUntilFinished(last) }
            if last.step == .done {
                session.terminal.printLine("Upgrade to PostgreSQL \(last.targetVersion): done")
                return monitor.printAdvice(last)
            }
        } else if let last, last.isInProgress, !check {
            throw .failed("the upgrade to PostgreSQL \(last.targetVersion) is under way: --continue watches it")
        }
        guard let version = version ?? last?.targetVersion else {
            throw .failed("name the new major version, such as 17")
        }
        let request = UpgradeRequest(version: version, binDirectory: binDir ?? (goesOn ? last?.binDirectory : nil))
        session.terminal.printLine(
            "Rehearsing the upgrade to PostgreSQL \(version) on all members. Clients are not affected.")
        let found = await MajorUpgradePrecheck(view, request, reinitializesManually: manualReinit, session)
        for line in found.lines { session.terminal.printLine(line) }
        if !found.isUpgradePossible { throw .exitWithoutMessage(1) }
        if check { return }
        if !force.isForced {
            try await session.terminal.requireConfirmation(
                "Are you sure you want to bring \(view.scope) to PostgreSQL \(version)? There is no way back afterwards",
                else: "Aborted upgrade")
        }
        let plan = MajorUpgrade(request)
        try await monitor.writeUpgradePlan(plan, replacing: last)
        try await monitor.printProgressUntilFinished(plan)
    }

    private func cancel(
        _ plan: MajorUpgrade?, _ monitor: UpgradeMonitor, _ session: ControlSession
    ) async throws(ControlError) {
        guard let plan, plan.isInProgress else { throw .failed("no upgrade is under way") }
        if plan.hasReplacedOldDatabase {
            throw .failed(
                "PostgreSQL \(plan.targetVersion) has taken over, and may have taken writes: there is no way back any more"
            )
        }
        try await monitor.writeUpgradePlan(plan.advanced(to: .cancelled), replacing: plan)
        session.terminal.printLine(
            "The upgrade is cancelled. If the primary has stopped, it restarts with the old version")
    }
}
