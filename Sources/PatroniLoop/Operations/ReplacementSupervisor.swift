// Starts the work of a restore or a major upgrade that is not a job, and removes abandoned files.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ReplacementSupervisor<Plan: ReplacementPlan> {
    private var isWorking = false
    private var mightHaveStagedData = true
    private var lastSeenPlan: Plan?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let plans: ReplacementPlanClient<Plan>
    private let coordinator: ReplacementCoordinator<Plan>
    private let replacer: any DataReplacing<Plan>
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus,
        lease: LeaseStatus, plans: ReplacementPlanClient<Plan>, coordinator: ReplacementCoordinator<Plan>,
        replacer: any DataReplacing<Plan>, log: Logger
    ) {
        (self.config, self.cluster, self.postgres, self.jobs, self.lease) = (config, cluster, postgres, jobs, lease)
        (self.plans, self.coordinator, self.replacer, self.log) = (plans, coordinator, replacer, log)
    }

    /// Starts the work that is due, if any. It is called at the end of every cycle.
    func startDueWorkInBackground(isolation: isolated any Actor = #isolation) {
        guard !isWorking, jobs.isIdle, postgres.latest.stagedUpgradedClusterID == nil, let state = cluster.current
        else { return }
        let plan = Plan.current(in: state)
        if plan != lastSeenPlan { (lastSeenPlan, mightHaveStagedData) = (plan, true) }
        let hasLeaderWork = lease.isValid && plan.flatMap { leaderWork(for: $0, in: state) } != nil
        guard hasLeaderWork || mightHaveStagedData else { return }
        isWorking = true
        Task {
            _ = isolation
            do throws(JobFailure) {
                if hasLeaderWork { try await continuePlan() } else { try await resolveStagedData() }
            } catch { log.warning("\(Plan.kind.name): \(error)") }
            isWorking = false
        }
    }

    /// Activates or discards a converted cluster, which makes the data directory inaccessible. Returns true if the HA
    /// cycle must start over. After a failure, the cycle continues, so that the member keeps reporting its state.
    func resolveConvertedData(isolation: isolated any Actor = #isolation) async -> Bool {
        guard !isWorking, jobs.isIdle, postgres.latest.stagedUpgradedClusterID != nil, cluster.current != nil else {
            return false
        }
        return (try? await resolveStagedData()) == true
    }

    private func leaderWork(for plan: Plan, in state: Cluster) -> DataReplacement? {
        guard let timeline = postgres.status.running?.timeline, let position = postgres.primaryLSN,
            !plans.hasReplaced(postgres.latest.directory, in: state)
        else { return nil }
        return DataReplacement(
            continuing: plan, in: state, as: config.memberName, onTimeline: timeline, at: position,
            isPaused: config.settings.isPaused)
    }

    private func continuePlan(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let state = try await plans.readCluster()
        guard jobs.isIdle, let plan = Plan.current(in: state), let work = leaderWork(for: plan, in: state) else {
            return
        }
        mightHaveStagedData = true
        try await coordinator.run(work, on: plan)
    }

    /// Returns whether anything has changed.
    @discardableResult
    private func resolveStagedData(isolation: isolated any Actor = #isolation) async throws(JobFailure) -> Bool {
        let staged = await replacer.stagingState()
        if staged == .empty {
            mightHaveStagedData = false
            return false
        }
        if staged == .activating {
            try await replacer.activateStagedData()
            return true
        }
        let state = try await plans.readCluster()
        guard jobs.isIdle, await replacer.stagingState() == staged, jobs.isIdle else { return false }
        let plan = Plan.stored(in: state)
        switch StagedDataDisposition(
            of: staged, Plan.self, in: state, me: config.memberName, directory: postgres.latest.directory)
        {
        case .keep: return false
        case .activate: try await coordinator.run(.activating)
        case .resetPlan: if let plan { return await plans.write(plan.reset(), over: plan) }
        case .discard: try await replacer.discardStagedData()
        }
        return true
    }
}
