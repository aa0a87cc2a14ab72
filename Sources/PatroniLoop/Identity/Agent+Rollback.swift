// The agent's part after the DCS has gone back in time. `RestoredDCS` in PatroniHA decides when each step is taken.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// What any later read of the DCS must include.
    var knownDCSState: RollbackDetector {
        var known = storeSight.rollbacks
        known.recordSyncVersion(synchronous.steps.lastWritten)
        return known
    }

    /// `asked`: when the read of `view` began.
    func recordRollback(to view: Cluster, asked: Moment) {
        log.warning(
            "the DCS has lost changes that this member has already seen: it was restored or re-created, or keys were deleted"
        )
        let deadline = reclaimDeadline
        storeSight.rollbacks.recordRollback(to: view, at: now, ttl: settings.ttl, reclaimDeadline: deadline)
        storeSight.duplicates.recordRollback()
        synchronous.startAnew()
        guard deadline != nil else { return }
        // No replica can take over on a version that no longer exists, and an older list is not that of a successor.
        let lists = [
            (TakeoverList(view.sync), contact.allowance.sync), (view.successors, contact.allowance.successors),
        ]
        for (restored, allowance) in lists where restored.version.precedes(allowance.list.version) {
            contact.allowance.wrote(restored, .written(restored.version), answered: asked)
        }
    }

    /// Nil unless this member is the leader. In maintenance mode a primary remains the leader without a lease.
    private var reclaimDeadline: Moment? {
        guard !contact.allowance.isReplaced(me) else { return nil }
        if case .held(let end) = lease.claim, now < end {
            return max(end - settings.safetyMargin, min(end, now + .seconds(1)))
        }
        let leads = settings.isPaused && look.status.isPrimary && storeSight.lastClusterWithLeader?.leaderName == me
        return leads ? now + settings.retryTimeout : nil
    }

    /// A renewal that finds the lock lost can be the first request to reach a restored DCS. The lease then remains valid,
    /// and the next cycle reclaims the lock.
    func excusingRollback(_ answer: LeaderKeyAnswer) async -> LeaderKeyAnswer {
        guard case .lostTo = answer, reclaimDeadline != nil else { return answer }
        let known = knownDCSState
        guard let view = try? await parts.store.readNewest(by: now + .seconds(1)), known.isAhead(of: view) else {
            return answer
        }
        return .unknown(StoreFailure(.unavailable, "the DCS has lost recent changes"))
    }

    /// Takes the leader lock from the member that holds it in the restored DCS. The request depends on a version of the key
    /// `successors` that names this member, so it fails if it is delayed beyond the next promotion, which rewrites that key.
    nonisolated static func reclaimLock(
        in store: any ConfigurationStore, seen view: Cluster?, as me: MemberName, by deadline: Moment
    ) async -> LeaderKeyAnswer {
        guard let view, let holder = view.leaderName else { return await store.acquireLeader(by: deadline) }
        let list = TakeoverList(of: me, [], after: Heartbeat.promise)
        if case .written(let version?) = await store.writeSuccessors(
            list, ifVersion: view.successors.version, by: deadline)
        {
            let answer = await store.succeed(holder, writing: list, ifVersion: version, by: deadline)
            if answer != .lostTo(nil) { return answer }
        }
        return .unknown(StoreFailure(.unavailable, "could not reclaim the leader lock from \"\(holder)\""))
    }

    /// Restores the timeline claim and empties `/sync`, which then grows as it does after a promotion. The other keys of the
    /// leader are compared and rewritten in every cycle.
    func repairRestoredKeys() async -> WriteOutcome {
        guard let rollback = storeSight.rollbacks.rollback, let cluster else { return .conflict }
        if let timeline = rollback.newestTimeline, timeline > cluster.claimedTimeline ?? Timeline(1) {
            let outcome = await parts.store.claimTimeline(timeline, after: cluster.claimedTimeline, by: storeDeadline())
            guard outcome.isWritten else { return outcome }
            storeSight.claimed(timeline)
        }
        let isCurrent = cluster.sync == rollback.formerSync && cluster.sync.leader?.matches(me) == true
        if settings.managesSynchronousStandbys, !isCurrent {
            let outcome = await writeSync(SyncState(leader: me, standbys: []), ifVersion: cluster.sync.version)
            guard outcome.isWritten else { return outcome }
            lease.syncIsOurs()
        }
        storeSight.rollbacks.recordRepair()
        return .written(nil)
    }
}
