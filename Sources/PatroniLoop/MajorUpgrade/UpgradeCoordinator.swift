// The leader's part of a major upgrade: the rehearsal, pg_upgrade, and the recovery after an interruption.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class UpgradeCoordinator {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let upgradePlan: UpgradePlanClient
    private let upgradeActivator: UpgradeActivator
    private let lifecycle: PostgresLifecycle
    private let checkpointer: Checkpointer
    private let citusWorker: CitusWorker
    private let dcs: any DCSClient
    private let upgrader: any MajorUpgrading
    private let postmaster: any PostmasterControl
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus,
        lease: LeaseStatus, upgradePlan: UpgradePlanClient, upgradeActivator: UpgradeActivator,
        lifecycle: PostgresLifecycle, checkpointer: Checkpointer, citusWorker: CitusWorker, dcs: any DCSClient,
        upgrader: any MajorUpgrading, postmaster: any PostmasterControl, monitor: any ServerMonitoring,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.upgradePlan = upgradePlan
        self.upgradeActivator = upgradeActivator
        self.lifecycle = lifecycle
        self.checkpointer = checkpointer
        self.citusWorker = citusWorker
        self.dcs = dcs
        self.upgrader = upgrader
        self.postmaster = postmaster
        self.monitor = monitor
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func rehearse(_ request: UpgradeRequest) async -> UpgradeReport {
        if let obstacle = await findUpgradeObstacle() { return UpgradeReport([UpgradeFinding(.blocking, obstacle)]) }
        return await upgrader.checkUpgrade(request, by: now + UpgradeRequest.rehearsalTimeout)
    }

    /// Runs the upgrade job. If it fails before the commit point, the old cluster starts again.
    func upgrade(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        guard let requested = try await upgradePlan.read(), requested.needsConversion else { return }
        let plan = try await upgradePlan.advance(requested, to: requested.startingAttempt(by: me))
        if !plan.needsConversion { throw JobFailure(plan.statusMessage) }
        do throws(JobFailure) { try await runPgUpgradeUnlessAborted(plan) } catch {
            await rollBack(because: error)
            throw error
        }
        do throws(JobFailure) {
            try await upgradeActivator.activate()
            try JobToken.current.requireLeadership(at: now)
            try await lifecycle.start(.primary)
            await cancelPendingSwitchover()
        } catch {
            await upgradePlan.reportProblemAfterCommitPoint(error.explanation)
            throw error
        }
    }

    /// Handles an upgraded data directory that was left behind by a killed agent or a failed job. The plan in the DCS
    /// determines whether the directory is activated or removed. Returns true if the HA cycle must start over.
    ///
    /// If that fails, the cycle continues with an inaccessible data directory, so that the member keeps reporting its
    /// state.
    func resolveInterruptedUpgrade(isolation: isolated any Actor = #isolation) async -> Bool {
        guard jobs.isIdle, let converted = postgres.latest.stagedUpgradedClusterID, cluster.current != nil,
            let stored = try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline())
        else { return false }
        let state = cluster.rollbackDetector.correctingPlans(in: stored)
        do throws(JobFailure) {
            switch MajorUpgrade.actionForLeftoverDatabase(converted, plan: state.upgrade) {
            case .activate:
                try await upgradeActivator.activate()
                if state.upgrade?.step == .activateNewDatabase { await cancelPendingSwitchover() }
            case .remove: try await upgrader.rollBackUpgrade()
            }
            return true
        } catch {
            await upgradePlan.reportProblemAfterCommitPoint(error.explanation)
            return false
        }
    }

    /// Returns why the upgrade cannot start, or nil. One obstacle is a change to the `postgresql` section of the
    /// configuration file that has not been reloaded. The upgrade reloads that file to switch binaries, and would apply
    /// settings that the rehearsal did not test.
    private func findUpgradeObstacle() async -> String? {
        if let obstacle = cluster.current?.outdatedAgentsMessage { return obstacle }
        if let obstacle = cluster.current?.unreadablePlanMessage { return obstacle }
        if cluster.current?.currentRestore?.isInProgress == true { return "a restore is in progress" }
        do throws(ConfigurationError) {
            guard try await config.hasUnloadedPostgresChanges() else { return nil }
            return
                """
                the "postgresql" section of the configuration file has changed since it was loaded. HINT: Run \
                "patronictl reload" or undo the change. Do not change "bin_dir" until the upgrade is complete.
                """
        } catch { return "the configuration file is invalid: \(error)" }
    }

    /// Runs the upgrade up to its commit point. `patronictl upgrade --abort` interrupts a running tool, so that writes
    /// resume without waiting for pg_upgrade.
    private func runPgUpgradeUnlessAborted(_ plan: MajorUpgrade, isolation: isolated any Actor = #isolation)
        async throws(JobFailure)
    {
        let runConversion = bindToActor { () async -> JobFailure? in
            _ = isolation
            do throws(JobFailure) { try await self.runPgUpgradeAndCommit(plan) } catch { return error }
            return nil
        }
        let conversion = JobSubtask { () async throws(JobFailure) in
            if let failure = await runConversion() { throw failure }
        }
        let abortWatcher = Task {
            _ = isolation
            while !Task.isCancelled, cluster.current?.upgrade?.step != .cancelled {
                await time.sleep(until: now + .milliseconds(100))
            }
            conversion.cancel()
        }
        defer { abortWatcher.cancel() }
        try await conversion.waitUntilFinished(forwardingCancellation: { true })
    }

    private func runPgUpgradeAndCommit(_ initial: MajorUpgrade) async throws(JobFailure) {
        if let obstacle = await findUpgradeObstacle() { throw JobFailure(obstacle) }
        let lastTimeline = [cluster.current?.timeline, cluster.current?.newestReservedTimeline].compactMap(\.self).max()
        try await upgrader.prepareUpgrade(
            initial.request, lastTimeline: lastTimeline, by: now + UpgradePlanClient.stepTimeout)
        guard case .initialized(let control) = postgres.latest.directory else {
            throw JobFailure("could not read the data directory")
        }
        await checkpointer.checkpointBeforeStop()
        var plan = try await upgradePlan.advance(initial, to: initial.advanced(to: .stopOldPrimary))
        if lease.isValid { await citusWorker.pauseClients() }
        // Stop PostgreSQL in a separate task, so that aborting the upgrade does not interrupt the shutdown.
        let token = JobToken.current
        try await JobSubtask { [postmaster] () async throws(JobFailure) in try await postmaster.stopKeepingWALSenders()
        }
        .waitUntilFinished(forwardingCancellation: { token.isCancelled })
        plan = try await upgradePlan.advance(plan, to: plan.advanced(to: .runPgUpgrade))
        let result = try await upgrader.runPgUpgrade(by: now + UpgradePlanClient.stepTimeout)
        var committed = plan.activatingDatabase(result.newSystemIdentifier, insteadOf: control.systemIdentifier)
        (committed.oldTimeline, committed.postUpgradeAdvice) = (result.oldTimeline, result.postUpgradeAdvice)
        // Commit point: after this DCS write the old cluster must never start.
        _ = try await upgradePlan.advance(plan, to: committed)
        for text in result.postUpgradeAdvice { log.warning("upgrade to PostgreSQL \(plan.targetVersion): \(text)") }
    }

    /// Rolls back a failed upgrade and reports the failure. If pg_upgrade has already finished, the new cluster is
    /// kept, because the upgrade might have been committed in the DCS.
    private func rollBack(because failure: JobFailure) async {
        let isConverted =
            await monitor.observe(leaderTimeline: nil, by: now + Timeouts.query).stagedUpgradedClusterID != nil
        // The separate task restores the old cluster even if the job has been cancelled.
        let withdrawal = Task { [upgrader] () -> String? in
            if isConverted { return nil }
            do throws(JobFailure) { try await upgrader.rollBackUpgrade() } catch { return error.explanation }
            return nil
        }
        if let reason = await withdrawal.value { log.error("could not roll back the major upgrade: \(reason)") }
        await upgradePlan.reportFailure(failure.explanation)
    }

    /// Cancels a switchover that was requested during the upgrade, because it would promote a member that still has the
    /// old cluster.
    private func cancelPendingSwitchover() async {
        guard let request = (try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline()))?.failover,
            request.scheduledAt.map({ $0.time <= time.wallTime + settings.loopWait }) ?? true
        else { return }
        log.warning("cancelling the pending \(request.operationName): no other member has been upgraded yet")
        _ = await dcs.writeFailover(nil, ifVersion: request.version, by: lease.dcsRequestDeadline())
    }
}
