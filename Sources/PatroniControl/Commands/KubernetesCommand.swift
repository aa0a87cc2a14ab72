// The `kubernetes migrate-labels` command, which updates the Service selectors when the values of the role label
// change. It is a patronictl command because no single agent can perform this migration.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform

struct KubernetesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubernetes", abstract: "Manage a cluster on Kubernetes", subcommands: [MigrateLabelsCommand.self])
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
        abstract:
            "Change the values of the role label without downtime, by temporarily pointing Services at another label")

    @ParentCommand var patronictl: Patronictl
    @Argument(
        help: "Migration step (\"to-temporary\" before you change the role label values, \"to-role\" afterwards)"
    )
    var step: LabelMigrationStepArgument
    @Argument(help: .optionalClusterName) var clusterName: String?
    @Option(
        name: .customLong("temporary-label"), help: "Name of the temporary label (default: kubernetes.tmp_role_label)")
    var temporaryLabel: String?
    @Flag(name: .customLong("dry-run"), help: "Show the changes without applying them")
    var dryRun = false
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        let configuration = session.configuration.configurationForDCSClient(
            scope: scope, group: session.configuration.citus?.group)
        do throws(DCSError) {
            guard let api = try KubernetesAdminClient(configuration, time: session.time, logger: session.logger) else {
                throw DCSError(.denied, "the configuration has no \"kubernetes\" section")
            }
            let result = await Result.of { () async throws(DCSError) in try await migrate(api, session) }
            await api.close()
            try result.get()
        } catch { throw .failed(error.explanation) }
    }

    private func migrate(_ api: KubernetesAdminClient, _ session: ControlSession) async throws(DCSError) {
        guard let migration = api.labelMigration(temporaryLabel: temporaryLabel) else {
            throw DCSError(
                .denied,
                "no temporary label specified. HINT: Set \"kubernetes.tmp_role_label\", or use --temporary-label.")
        }
        let obstacles = migration.reasonsStepIsUnsafe(step.step, pods: try await api.pods())
        for line in obstacles { session.terminal.printLine("Not ready: \(line)") }
        if !obstacles.isEmpty, !force.isForced, !dryRun {
            throw DCSError(
                .denied,
                """
                no Service was changed, because clients would be unable to connect. HINT: Fix the problems shown \
                above, or use --force.
                """
            )
        }
        let selectorChanges = migration.selectorChanges(step.step, try await api.services())
        if selectorChanges.isEmpty { session.terminal.printLine("No Service needs to be changed") }
        for selectorChange in selectorChanges {
            let change =
                """
                Service \(selectorChange.service): selector \
                \(selectorChange.addedLabel)=\(selectorChange.addedLabelValue) replaces \
                \(selectorChange.removedLabel)
                """
            if dryRun {
                session.terminal.printLine("Would change \(change)")
            } else {
                try await api.apply(selectorChange)
                session.terminal.printLine("Changed \(change)")
            }
        }
    }
}
