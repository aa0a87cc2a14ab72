// The headlines during a restore of the cluster.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    private static let followAdvice = "To follow the progress, run \"patronictl restore --continue\"."

    /// The headline while a restore explains why the cluster accepts no writes.
    var restoreSwitchHeadline: Headline? {
        guard let plan = facts.cluster.currentRestore else { return nil }
        if plan.step == .activate, plan.problem != nil || leader?.name != plan.leader {
            return Headline(
                .bad, "Writes unavailable. The restore to \(plan.request) is stalled.",
                "Fix the problem below. The restore will then resume automatically.",
                details: [plan.problem == nil ? plan.missingLeaderMessage : plan.statusMessage])
        }
        // In strict synchronous mode, commits wait for the first replica.
        let isAwaitingStandby =
            plan.step == .replicas && settings.isSynchronous && settings.isSynchronousModeStrict
            && facts.cluster.sync.standbys.isEmpty && isCloningAfterRestore
        guard leader != nil, plan.blocksWrites || isAwaitingStandby else { return nil }
        return Headline(
            .bad, "Writes blocked. A restore to \(plan.request) is in progress.",
            "\(plan.statusMessage.withFullStop) \(Self.followAdvice)")
    }

    /// The headline while a restore is in progress and clients can write.
    var restoreHeadline: Headline? {
        guard let plan = facts.cluster.currentRestore,
            plan.step == .prepare || plan.step == .replicas && isCloningAfterRestore
        else { return nil }
        return Headline(
            .warning, "Writes OK. A restore to \(plan.request) is in progress.",
            "\(plan.statusMessage.withFullStop) \(Self.followAdvice)")
    }

    private var isCloningAfterRestore: Bool {
        facts.cluster.membersAwaitingRestoredData.contains { $0.state == .creatingReplica || $0.state == .starting }
    }
}
