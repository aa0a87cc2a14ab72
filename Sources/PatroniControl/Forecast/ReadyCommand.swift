// The `ready` command, which checks whether the cluster can tolerate the failure of any single member. For CI and
// alerts, it exits with 0 for yes, 1 for no and 3 for unknown. Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport

/// The `--allow-downtime` and `--allow-loss` options.
struct FailureBudgetOptions: ParsableArguments {
    @Option(
        name: .customLong("allow-downtime"),
        help: "How long nothing may be written then, such as 30s or 2min; default: as long as it heals by itself")
    var allowDowntime: String?
    @Option(
        name: .customLong("allow-loss"),
        help:
            "How much of what was acknowledged may be lost, such as 0 or 16MB; default: as maximum_lag_on_failover says"
    )
    var allowLoss: String?

    mutating func validate() throws {
        if let allowDowntime, allowedDowntimeSeconds == nil {
            throw ValidationError("--allow-downtime: '\(allowDowntime)' is no time, expected such as 30s or 2min")
        }
        if let allowLoss, allowedLossBytes == nil {
            throw ValidationError("--allow-loss: '\(allowLoss)' is no size, expected such as 0 or 16MB")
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
        commandName: "ready", abstract: "Check that any one member may be lost",
        discussion: "Exit status: 0 it may; 1 it would cost too much, and the output says why; 3 it is not known.")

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
        let headline = Assessment(poller.facts).headline(at: session.now)
        var readiness = FailureReadiness(withoutDCS: headline)
        if poller.facts.dcsError == nil {
            readiness = FailureReadiness(try session.liveCluster(from: poller.facts, group: group), allowed.budget)
            readiness.apply(headline)
        }
        session.show(readiness.lines, readiness.json, format)
        switch readiness.verdict {
        case .ready: return
        case .notReady: throw .exitWithoutMessage(1)
        case .unknown: throw .exitWithoutMessage(Self.unknownExitCode)
        }
    }
}
