// The background work after the commit point of a major upgrade: collecting statistics and deleting the old data.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class UpgradeCleanup {
    private var replicaProgress = UpgradedReplicaTracker()
    private var isAnalyzing = false

    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let upgradePlan: UpgradePlanClient
    private let upgrader: any MajorUpgrading
    private let time: any TimeSource
    private let log: Logger

    init(
        cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus, lease: LeaseStatus,
        upgradePlan: UpgradePlanClient, upgrader: any MajorUpgrading, time: any TimeSource, log: Logger
    ) {
        self.cluster = cluster
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.upgradePlan = upgradePlan
        self.upgrader = upgrader
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    /// Returns the replicas that have caught up with the upgraded cluster. One such replica makes the old data redundant.
    func upToDateReplicas(in state: Cluster) -> [Member] { replicaProgress.caughtUpReplicas(in: state) }

    /// Starts ANALYZE or the deletion of the pre-upgrade data in the background, if either is due. It is called at the
    /// end of every cycle.
    func startDueCleanupInBackground(isolation: isolated any Actor = #isolation) {
        analyzeIfNeeded()
        guard postgres.latest.hasPreUpgradeDataCopy, postgres.status.running != nil, let state = cluster.current,
            !upToDateReplicas(in: state).isEmpty
        else { return }
        Task {
            _ = isolation
            await upgrader.deletePreUpgradeData()
        }
    }

    private func analyzeIfNeeded(isolation: isolated any Actor = #isolation) {
        guard let plan = cluster.current?.upgrade, plan.step != .done, jobs.isIdle,
            case .initialized(let control) = postgres.latest.directory,
            plan.memberTask(
                systemIdentifier: control.systemIdentifier, isLeader: postgres.status.isPrimary && lease.isValid)
                == .analyze,
            !isAnalyzing
        else { return }
        isAnalyzing = true
        Task {
            _ = isolation
            do throws(JobFailure) { try await analyze(plan) } catch {
                log.warning("could not mark the major upgrade as complete in the DCS, will retry: \(error)")
            }
            isAnalyzing = false
        }
    }

    /// Runs ANALYZE and marks the upgrade as done. A failure of ANALYZE does not fail the upgrade, because missing
    /// statistics only make queries slow.
    private func analyze(_ plan: MajorUpgrade) async throws(JobFailure) {
        let plan = plan.step == .analyze ? plan : try await upgradePlan.advance(plan, to: plan.advanced(to: .analyze))
        var done = plan.advanced(to: .done)
        do throws(JobFailure) { try await upgrader.analyze(by: now + UpgradePlanClient.stepTimeout) } catch {
            let advice =
                "could not collect optimizer statistics: \(error). HINT: Run \"vacuumdb --all --analyze-in-stages\"."
            log.error("\(advice)")
            done.postUpgradeAdvice = (done.postUpgradeAdvice ?? []) + [advice]
        }
        _ = try await upgradePlan.advance(plan, to: done)
    }
}
