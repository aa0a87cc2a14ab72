// The `kubernetes migrate-labels` command, which updates the Service selectors when the values of the role label
// change. It is a patronictl command because no single agent can perform this migration.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform

struct KubernetesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubernetes", abstract: "Operations in Kubernetes", subcommands: [MigrateLabelsCommand.self])
}

/// The label that the Services should select on.
enum LabelMigrationStepArgument: String, CaseIterable, ExpressibleByArgument, Sendable {
    case toTemporaryLabel = "to-temporary"
    case toRoleLabel = "to-role"

    var step: LabelMigration.Step { self == .toTemporaryLabel ? .switchToTemporaryLabel : .switchToRoleLabel }
}

struct MigrateLabelsCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate-labels",
        abstract: "Turn Services over while the values of the role label change, without a gap")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "to-temporary before the values change, to-role afterwards")
    var step: LabelMigrationStepArgument
    @Argument var clusterName: String?
    @Option(name: .customLong("temporary-label"), help: "The temporary label; default: kubernetes.tmp_role_label")
    var temporaryLabel: String?
    @Flag(name: .customLong("dry-run"), help: "Only say what would be done")
    var dryRun = false
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        let configuration = session.configuration.configurationForDCSClient(
            scope: scope, group: session.configuration.citus?.group)
        do throws(DCSError) {
            guard let api = try KubernetesAdminClient(configuration, time: session.time, logger: session.logger) else {
                throw DCSError(.denied, "the configuration has no section kubernetes")
            }
            let result = await Result.of { () async throws(DCSError) in try await migrate(api, session) }
            await api.close()
            try result.get()
        } catch { throw .failed(error.explanation) }
    }

    private func migrate(_ api: KubernetesAdminClient, _ session: ControlSession) async throws(DCSError) {
        guard let migration = api.labelMigration(temporaryLabel: temporaryLabel) else {
            throw DCSError(.denied, "no temporary label: set kubernetes.tmp_role_label or give --temporary-label")
        }
        let obstacles = migration.reasonsStepIsUnsafe(step.step, pods: try await api.pods())
        for line in obstacles { session.terminal.printLine("Not ready: \(line)") }
        if !obstacles.isEmpty, !force.isForced, !dryRun {
            throw DCSError(.denied, "Nothing was changed: clients would find no server (--force changes anyway)")
        }
        let selectorChanges = migration.selectorChanges(step.step, try await api.services())
        if selectorChanges.isEmpty { session.terminal.printLine("No Service is to be changed") }
        for selectorChange in selectorChanges {
            let change =
                "Service \(selectorChange.service): selects by \(selectorChange.addedLabel)=\(selectorChange.addedLabelValue) instead of \(selectorChange.removedLabel)"
            if dryRun {
                session.terminal.printLine("Would change \(change)")
            } else {
                try await api.apply(selectorChange)
                session.terminal.printLine("Changed \(change)")
            }
        }
    }
}
