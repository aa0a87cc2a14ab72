// The `ready` command, which checks whether the cluster can tolerate the failure of any single member. For CI and
// alerts, it exits with 0 for yes, 1 for no and 3 for unknown. Patroni has no such command.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport

/// The `--allow-downtime` and `--allow-loss` options.
struct FailureBudgetOptions: ParsableArguments {
    @Option(
        name: .customLong("allow-downtime"),
        help:
            """
            Maximum acceptable write downtime, such as 30s or 2min. By default, any downtime is accepted if the \
            cluster recovers without manual intervention
            """
    )
    var allowDowntime: String?
    @Option(
        name: .customLong("allow-loss"),
        help:
            "Maximum acceptable data loss, such as 0 or 16MB (default: maximum_lag_on_failover)"
    )
    var allowLoss: String?

    mutating func validate() throws {
        if let allowDowntime, allowedDowntimeSeconds == nil {
            throw ValidationError(
                "invalid value \"\(allowDowntime)\" for --allow-downtime: expected a duration such as 30s or 2min")
        }
        if let allowLoss, allowedLossBytes == nil {
            throw ValidationError("invalid value \"\(allowLoss)\" for --allow-loss: expected a size such as 0 or 16MB")
        }
    }

    private var allowedDowntimeSeconds: Int64? {
        allowDowntime.flatMap { SettingNumberParser.integer(.string($0), unit: "s") }
    }
    private var allowedLossBytes: Int64? { allowLoss.flatMap { SettingNumberParser.integer(.string($0), unit: "B") } }

    var budget: FailureBudget {
        FailureBudget(
            maximumDowntime: allowedDowntimeSeconds.map { .seconds($0) },
            maximumDataLoss: allowedLossBytes.map { ByteCount($0) })
    }
}

struct ReadyCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "ready",
        abstract: "Check whether the cluster can tolerate the failure of any single member or site",
        discussion:
            """
            Exit status: 0 if the cluster is ready, 1 if it is not ready (the output shows why), 3 if readiness \
            could not be determined.
            """
    )

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var allowed: FailureBudgetOptions
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    /// The exit code if the check itself fails. The code for "unknown" is used, because a failed check does not mean
    /// that the cluster is unhealthy.
    var failureExitCode: Int32 { Self.unknownExitCode }
    static let unknownExitCode: Int32 = 3

    func execute(_ session: ControlSession) async throws(ControlError) {
        let (scope, group) = (try session.resolveScope(clusterName), session.resolveCitusGroup(group))
        var poller = ClusterPoller(scope, group, session)
        try await poller.readDCS(within: .seconds(5))
        await poller.queryMembers()
        let assessment = Assessment(poller.facts)
        var readiness = FailureReadiness(withoutDCS: assessment, at: session.now)
        if poller.facts.dcsError == nil {
            readiness = FailureReadiness(try session.liveCluster(from: poller.facts, group: group), allowed.budget)
            readiness.apply(assessment, at: session.now)
            if let caveat = poller.facts.cluster.caveatAboutPatroniMembers { readiness.warnings.append(caveat + ".") }
        }
        session.show(readiness.lines, readiness.json, format)
        switch readiness.verdict {
        case .ready: return
        case .notReady: throw .exitWithoutMessage(1)
        case .unknown: throw .exitWithoutMessage(Self.unknownExitCode)
        }
    }
}
