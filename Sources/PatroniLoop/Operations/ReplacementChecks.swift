// Responds to the requests that `patronictl upgrade` and `patronictl restore` send to each member.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts

final class ReplacementChecks {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let restorePlan: ReplacementPlanClient<ClusterRestore>
    private let upgrader: any MajorUpgrading
    private let restorer: any ClusterRestoring
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, restorePlan: ReplacementPlanClient<ClusterRestore>,
        upgrader: any MajorUpgrading, restorer: any ClusterRestoring, time: any TimeSource
    ) {
        (self.config, self.cluster, self.restorePlan) = (config, cluster, restorePlan)
        (self.upgrader, self.restorer, self.time) = (upgrader, restorer, time)
    }

    /// Returns why this member cannot begin a plan of this kind, or nil. An upgrade reloads the configuration file to
    /// switch binaries, so a change that has not been loaded would apply settings that the rehearsal did not test.
    func localObstacle(to kind: ClusterOperation.Kind) async -> Finding? {
        // A new plan would be based on a plan from the backup, and lack the commits since then.
        if cluster.rollbackDetector.rollback != nil, cluster.current?.leaderName == config.memberName {
            return Finding(.blocking, "the DCS has lost changes, and the leader has not rewritten its keys yet")
        }
        guard kind == .upgrade else { return nil }
        if let obstacle = cluster.current?.outdatedAgents { return obstacle }
        do throws(ConfigurationError) {
            guard try await config.hasUnloadedPostgresChanges() else { return nil }
        } catch { return Finding(.blocking, "the configuration file is invalid: \(error)") }
        return Finding(
            .blocking, "the \"postgresql\" section of the configuration file has changed since it was loaded",
            hint:
                "Run \"patronictl reload\" or undo the change. Do not change \"bin_dir\" until the upgrade is complete."
        )
    }

    func rehearse(_ request: UpgradeRequest) async -> PrecheckReport {
        guard let state = try? await restorePlan.readCluster() else {
            return PrecheckReport(blockedBy: "could not read the current state from the DCS")
        }
        var report = await check(MajorUpgrade(request), in: state, with: upgrader)
        // The slot of a cascading or delayed replica can be inactive too, but that member takes part in the rehearsal.
        let unclaimed = report.inactivePhysicalSlots.filter { slot in
            !state.members.contains { $0.name.slotName == slot }
        }
        if !unclaimed.isEmpty {
            report.addFinding(
                .notice, "these physical replication slots are inactive: \(unclaimed.joined(separator: ", "))",
                hint: """
                    A member might be down. Before you start that member again, install PostgreSQL \(request.version) and \
                    this release of patroni-swift on its node.
                    """)
        }
        guard report.hasPassed else { return report }
        let leader = state.leaderName == config.memberName ? nil : state.leaderMember
        (report.supportsLinks, report.linkObstacle) = (true, await upgrader.linker.obstacle(following: leader))
        return report
    }

    func respond(to request: MemberRestoreRequest) async -> PrecheckReport {
        do throws(JobFailure) {
            let state = try await restorePlan.readCluster()
            switch request.action {
            case .check:
                guard let restore = request.restore, let identifier = state.systemIdentifier else {
                    throw JobFailure("the request contains no target, or the cluster is not initialized")
                }
                var plan = ClusterRestore(restore, of: identifier, at: time.wallTime, after: state.restore)
                plan.restoredBytes = request.restoredBytes
                return await check(plan, in: state, with: restorer)
            case .listPreviousData: return await restorer.listPreviousData()
            case .deletePreviousData:
                if let obstacle = state.obstacle(toStarting: .restore), !state.plansInProgress.isEmpty {
                    return PrecheckReport([obstacle])
                }
                guard state.leaderMember?.isRunning == true else {
                    throw JobFailure("the cluster has no running leader")
                }
                return await restorer.deletePreviousData()
            }
        } catch { return PrecheckReport(blockedBy: error.explanation) }
    }

    /// The check includes other operations, because an earlier release of `patronictl` does not read their claim.
    private func check<Plan>(_ plan: Plan, in state: Cluster, with replacer: some DataReplacing<Plan>) async
        -> PrecheckReport
    {
        if let obstacle = await localObstacle(to: Plan.kind) ?? state.obstacle(toStarting: Plan.kind) {
            return PrecheckReport([obstacle])
        }
        return await replacer.check(plan, asLeader: state.leaderName == config.memberName, config.local.backup)
    }
}
