// Reacts to a DCS that has lost changes, for example after a restore from a backup. The rules in `RestoredDCSRules` decide on the recovery.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class DCSRollbackHandler {
    /// The reconciled plans that this agent is writing, or has found in the DCS.
    private var rewrittenPlans: OperationPlans?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let duplicates: MemberKeyGuard
    private let syncPlanner: SyncPlanner
    private let takeoverLists: TakeoverLists
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, lease: LeaseStatus,
        duplicates: MemberKeyGuard, syncPlanner: SyncPlanner, takeoverLists: TakeoverLists, dcs: any DCSClient,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.lease = lease
        self.duplicates = duplicates
        self.syncPlanner = syncPlanner
        self.takeoverLists = takeoverLists
        self.dcs = dcs
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The newest key versions that this member has read or written. A later DCS read with older versions means that
    /// the DCS has lost changes.
    var newestKnownVersions: DCSRollbackDetector {
        var known = cluster.rollbackDetector
        known.recordSyncVersion(syncPlanner.lastWrittenSyncKeyVersion)
        return known
    }

    /// Discards the state that was derived from the lost changes. `start` is when the read of `restored` began.
    func recordRollback(to restored: Cluster, requestedAt start: Moment) {
        log.warning(
            "the DCS has lost changes that this member has already seen: it was restored or re-created, or keys were deleted"
        )
        let deadline = leaderLockReclaimDeadline
        let ownData = postgres.hasReadDirectory ? postgres.latest.directory : .inaccessible("it has not been read yet")
        cluster.recordRollback(to: restored, at: now, ttl: settings.ttl, reclaimDeadline: deadline, ownData: ownData)
        duplicates.recordDCSRollback()
        syncPlanner.reset()
        rewrittenPlans = nil
        if deadline != nil { takeoverLists.revert(to: restored, requestedAt: start) }
    }

    /// Completes the rewrite if the leader at the time of the rollback has failed before it. It is called at the end
    /// of every cycle.
    func rewritePlansInBackground(isolation: isolated any Actor = #isolation) {
        guard lease.isValid, cluster.current != nil, cluster.rollbackDetector.rollback == nil,
            let plans = cluster.rollbackDetector.reconciledPlans, plans != rewrittenPlans
        else { return }
        rewrittenPlans = plans
        Task {
            _ = isolation
            if await !rewritePlans().isWritten { rewrittenPlans = nil }
        }
    }

    /// Replaces the plans that came from a backup with the reconciled ones. Directly after a rollback, it also cancels the
    /// claim of a command that has not committed. Only the leader calls this method.
    func rewritePlans(isolation: isolated any Actor = #isolation) async -> WriteOutcome {
        let (plans, cancelsClaim) = (cluster.rollbackDetector.reconciledPlans, cluster.rollbackDetector.rollback != nil)
        guard plans != nil || cluster.current?.claim?.isHeldByCommand == true else { return .written(nil) }
        let stored: Cluster
        do throws(DCSError) { stored = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) } catch {
            return .unknown(error)
        }
        let desired = plans?.applied(to: stored) ?? stored
        for plan in desired.currentPlans {
            if case let outcome = await rewrite(plan, in: stored), !outcome.isWritten { return outcome }
        }
        if cancelsClaim, let claim = stored.claim, claim.isHeldByCommand, claim.phase == .preparing {
            let cancelled = claim.updated { ($0.phase, $0.progress) = (.cancelled, "the DCS has lost changes") }
            let outcome = await dcs.write(cancelled, over: claim, by: lease.dcsRequestDeadline())
            guard outcome.isWritten else { return outcome }
        }
        guard let identifier = desired.systemIdentifier, identifier != stored.initialize.systemIdentifier else {
            return .written(nil)
        }
        return await dcs.writeInitialize(identifier, by: lease.dcsRequestDeadline())
    }

    private func rewrite<Plan: ReplacementPlan>(_ plan: Plan, in stored: Cluster) async -> WriteOutcome {
        guard plan != Plan.stored(in: stored) else { return .written(nil) }
        let outcome = await dcs.write(plan, over: Plan.stored(in: stored), by: lease.dcsRequestDeadline())
        if outcome.isWritten { log.warning("corrected the \(plan.title) in the restored DCS: \(plan.statusMessage)") }
        cluster.recordWrite(plan, outcome)
        return outcome
    }

    /// Changes the result of a lock renewal from `lostTo` to `unknown` if the DCS has lost changes. The lease then
    /// remains valid, and the next cycle reclaims the leader lock. This is needed because a renewal can be the first
    /// request that reaches a restored DCS.
    func correctRenewalResultForRollback(_ response: LeaderLockResponse) async -> LeaderLockResponse {
        guard case .lostTo = response, leaderLockReclaimDeadline != nil else { return response }
        let known = newestKnownVersions
        guard let state = try? await dcs.readLatestCluster(by: now + .seconds(1)),
            known.hasSeenNewerState(than: state, settings)
        else {
            return response
        }
        return .unknown(DCSError(.unavailable, "the DCS has lost recent changes"))
    }

    /// The deadline for reclaiming the leader lock after the DCS has lost changes, or nil if this member is not the
    /// leader. In maintenance mode, a primary counts as the leader even without a lease.
    private var leaderLockReclaimDeadline: Moment? {
        guard !takeoverLists.writeDeadlines.isReplacedAsLeader(me) else { return nil }
        if let expiry = lease.expiry, now < expiry {
            return max(expiry - settings.shutdownMarginBeforeLeaseExpiry, min(expiry, now + .seconds(1)))
        }
        let isLeader = settings.isPaused && postgres.status.isPrimary && cluster.lastWithLeader?.leaderName == me
        return isLeader ? now + settings.retryTimeout : nil
    }
}
