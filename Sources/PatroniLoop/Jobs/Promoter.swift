// Promotes this member by executing the steps of the `Promotion` state machine.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class Promoter {
    /// PostgreSQL first replays all received WAL, so the promotion has no effective timeout. What slows it, such as
    /// the archive, would slow another candidate too.
    private static let promotionTimeout: Duration = .seconds(365 * 86_400)

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let postgresObserver: PostgresObserver
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let takeoverLists: TakeoverLists
    private let heartbeats: HeartbeatService
    private let syncReplication: SyncReplicationManager
    private let syncPlanner: SyncPlanner
    private let upgradePlan: ReplacementPlanClient<MajorUpgrade>
    private let restorePlan: ReplacementPlanClient<ClusterRestore>
    private let citusWorker: CitusWorker
    private let flightRecord: FlightRecordKeeper
    private let dcs: any DCSClient
    private let postmaster: any PostmasterControl
    private let replication: any ReplicationControl
    private let archiver: any WALArchiving
    private let leaseGuard: any LeaseGuard
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    /// The last reservation, until PostgreSQL has been signalled. A retry repeats it, so that no ID is skipped.
    private var unusedReservation: TimelineIDReservation?
    /// The timeline that PostgreSQL was on when it last had to be stopped in a promotion.
    private var timelineOfLastFailure: Timeline?

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        postgresObserver: PostgresObserver, ruleState: RuleStateHolder,
        jobs: JobStatus, lease: LeaseStatus, leaseKeeper: LeaseKeeper, takeoverLists: TakeoverLists,
        heartbeats: HeartbeatService, syncReplication: SyncReplicationManager, syncPlanner: SyncPlanner,
        upgradePlan: ReplacementPlanClient<MajorUpgrade>, restorePlan: ReplacementPlanClient<ClusterRestore>,
        citusWorker: CitusWorker,
        flightRecord: FlightRecordKeeper,
        dcs: any DCSClient, postmaster: any PostmasterControl, replication: any ReplicationControl,
        archiver: any WALArchiving, leaseGuard: any LeaseGuard, callbacks: any RoleCallbacks, time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.postgresObserver = postgresObserver
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.takeoverLists = takeoverLists
        self.heartbeats = heartbeats
        self.syncReplication = syncReplication
        self.syncPlanner = syncPlanner
        self.upgradePlan = upgradePlan
        self.restorePlan = restorePlan
        self.citusWorker = citusWorker
        self.flightRecord = flightRecord
        self.dcs = dcs
        self.postmaster = postmaster
        self.replication = replication
        self.archiver = archiver
        self.leaseGuard = leaseGuard
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func promote(isolation: isolated any Actor = #isolation) async throws(JobFailure) -> JobOutcome {
        var record = PromotionRecord(at: now, time.wallTime)
        var promotion = Promotion()
        var hasStoppedServer = false
        let race = lease.current.raceSnapshot
        var reservation: TimelineIDReservation?
        while true {
            let step = promotion.nextStep()
            if case .finished(let result) = step {
                flightRecord.record(.promotion(record))
                switch result {
                case .succeeded: return .succeeded
                case .postponed(let reason):
                    log.warning("Postponing promotion because \(reason)")
                    return .cancelled
                case .failed(let reason):
                    // A failure starts the backoff. A stopped server gets a second attempt first, because this member might
                    // be the only one that can lead.
                    let timeline = reservation?.currentTimeline
                    if hasStoppedServer, exchange(&timelineOfLastFailure, with: timeline) != timeline {
                        return .cancelled
                    }
                    throw JobFailure(reason)
                }
            }
            let start = now
            // The script, the DCS or the whole host might have been frozen for longer than the lease.
            let refusal = step.needsLease ? JobToken.current.reasonToAbort(at: start, asPrimary: true) : nil
            let event =
                if let refusal { Promotion.Event.leaseExpiredOrJobCancelled(refusal) } else { await execute(step) }
            record.append(PromotionRecord.Step(step, event, began: start, took: now - start))
            promotion.record(event)
            if case .timelineIDReserved(let claim) = event { reservation = claim }
            if case .serverStopped = event {
                hasStoppedServer = true
                if let timeline = reservation?.newTimeline,
                    let previous = race?.syncWrittenInSealedFailover ?? race?.syncAtRace
                {
                    await restoreSyncKey(to: previous, unlessServerHasReached: timeline)
                }
            }
        }
    }

    /// Without strict mode, the promotion can have left this member alone in `/sync`, so that no other could be elected. The
    /// previous value is still true if PostgreSQL has never accepted writes, because it records its new timeline first.
    private func restoreSyncKey(
        to previous: SyncState, unlessServerHasReached timeline: Timeline, isolation: isolated any Actor = #isolation
    ) async {
        let server = await postgresObserver.query(startedAt: now)
        guard server.status == .stopped, case .initialized(let control) = server.directory,
            [.inArchiveRecovery, .shutDownInRecovery].contains(control.state),
            control.newestTimeline ?? timeline < timeline,
            let state = try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline()),
            state.leaderName == me, state.sync.leader == me, state.sync.includingFallback.standbys.isEmpty,
            !previous.includingFallback.standbys.isEmpty, !JobToken.current.isCancelled
        else { return }
        if await syncReplication.writeSyncKey(previous.unversioned, ifVersion: state.sync.version).isWritten {
            log.info("restored the /sync key, because PostgreSQL stopped before it accepted writes")
        }
    }

    private func execute(_ step: Promotion.Step, isolation: isolated any Actor = #isolation) async -> Promotion.Event {
        switch step {
        case .armFencerAndWatchdog:
            return await leaseGuard.promotionObstacle.map { .fencerOrWatchdogNotArmed($0) } ?? .fencerAndWatchdogArmed
        case .runPrePromoteScript:
            return await callbacks.runPrePromote().map { .prePromoteScriptFailed($0) } ?? .prePromoteScriptSucceeded
        case .checkForInterveningLeader: return await verifyNoInterveningLeader()
        case .writeSync(let state, let version): return await claimSyncKey(state, ifVersion: version)
        case .setSynchronousStandbyNames(let names): return await setInitialSynchronousStandbyNames(names)
        case .reserveTimelineID: return await reserveNextTimelineID()
        case .promote(let claim): return await promoteServer(claim)
        case .stopServer:
            do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + Timeouts.immediateStop) } catch {
                log.error("could not stop PostgreSQL after the failed promotion: \(error)")
                return .serverNotStopped(error.explanation)
            }
            return .serverStopped
        case .releaseLock:
            // A cancelled job must not release a lock that was acquired in a later race.
            if JobToken.current.isCancelled { return .lockReleased }
            // A cycle that finds the lock released cancels this job.
            jobs.markOutcomeFinal()
            await leaseKeeper.release(lastLSN: nil)
            return .lockReleased
        case .waitBeforeRetry(let duration):
            await time.sleep(until: now + duration)
            return .retryDelayElapsed
        case .finished: return .retryDelayElapsed
        }
    }

    /// Verifies that no other member has been the leader since the leader race began. If this host was frozen between
    /// reading the DCS and acquiring the lock, another member might have been promoted and then failed in the meantime.
    /// The result remains valid while this member holds the lock.
    private func verifyNoInterveningLeader(isolation: isolated any Actor = #isolation) async -> Promotion.Event {
        var state = cluster.lastKnown
        if let race = lease.current.raceSnapshot, race.needsCheckForInterveningLeader {
            let newest: Cluster
            do throws(DCSError) { newest = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) } catch {
                return .dcsUnreachable(error)
            }
            if let change = race.evidenceOfInterveningLeader(in: newest) { return .interveningLeader(change) }
            leaseKeeper.record(.noInterveningLeaderVerified)
            state = newest
            if let refusal = JobToken.current.reasonToAbort(at: now, asPrimary: true) {
                return .leaseExpiredOrJobCancelled(refusal)
            }
        }
        if let obstacle = await revokeFormerSuccessors(in: state) { return obstacle }
        syncPlanner.resetForPromotion()
        let sync = (lease.current.raceSnapshot?.syncAtRace ?? cluster.current?.sync ?? .none).safeToPublish(
            isFirstCommitSynchronous: syncPlanner.isFirstCommitSynchronous)
        return .noInterveningLeader(
            Promotion.SynchronousReplicationInputs(
                me: me, site: config.local.site, members: state?.members ?? [], settings: settings, sync: sync,
                supportsQuorumCommit: postgres.status.running?.version ?? 0 >= 100_000,
                hasDCSLostChanges: cluster.rollbackDetector.rollback != nil)
        )
    }

    /// Replaces the former leader's `successors` list. Otherwise a sealed standby could still use that list to take the
    /// leader lock. Returns nil on success.
    private func revokeFormerSuccessors(in initial: Cluster?, isolation: isolated any Actor = #isolation) async
        -> Promotion.Event?
    {
        var state = initial
        for _ in 0..<3 {
            guard let list = state?.successors, list.leader != nil else { return nil }
            if list.isLed(by: me), list.standbys.isEmpty,
                !takeoverLists.writeDeadlines.forSuccessorsKey.isEarlyTakeoverPossible
            {
                return nil
            }
            guard state?.leader?.name == me else {
                return .interveningLeader("this member no longer holds the leader lock")
            }
            let own = takeoverLists.desiredSuccessors
            let outcome = await takeoverLists.writeSuccessors(own, replacing: list, by: lease.dcsRequestDeadline())
            await heartbeats.handleTakeoverListWrite(own, outcome: outcome)
            switch outcome {
            case .written: return nil
            case .unknown(let failure): return .dcsUnreachable(failure)
            case .conflict:
                do throws(DCSError) { state = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) } catch {
                    return .dcsUnreachable(error)
                }
            }
        }
        return .interveningLeader("the /successors key was repeatedly modified by another member")
    }

    private func claimSyncKey(
        _ state: SyncState, ifVersion version: KeyVersion?, isolation: isolated any Actor = #isolation
    ) async -> Promotion.Event {
        if lease.current.raceSnapshot?.syncWrittenInSealedFailover == state.recording(settings.crossSiteMode) {
            syncPlanner.recordWrite(of: state, .written(nil))
            return .syncWritten(.written(nil), isOurs: true)
        }
        var version = version
        // A takeover has changed the key's version since the election. Clearing the key is safe for any version.
        if lease.current.raceSnapshot?.syncWrittenInSealedFailover != nil || state.isEmpty {
            do throws(DCSError) {
                let latest = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline())
                if latest.leaderName == me, latest.sync.leader == me || state.isEmpty { version = latest.sync.version }
            } catch { return .syncWritten(.unknown(error), isOurs: false) }
        }
        let outcome = await syncReplication.writeSyncKey(state, ifVersion: version)
        // A conflict counts as success if `/sync` already names this member as the leader. In that case an earlier
        // write by this member succeeded, but its response was lost.
        let isOwnWrite =
            outcome == .conflict && cluster.current?.sync.leader == me && cluster.current?.sync.version != version
        if outcome.isWritten || isOwnWrite { leaseKeeper.record(.syncKeyNamesThisLeader) }
        return .syncWritten(outcome, isOurs: isOwnWrite)
    }

    private func setInitialSynchronousStandbyNames(_ names: SynchronousNames?) async -> Promotion.Event {
        guard let names else {
            return await syncReplication.restoreConfiguredStandbyNames()
                ? .standbyNamesSet : .standbyNamesNotSet("could not reset it to the value in postgresql.parameters")
        }
        do throws(JobFailure) { try await syncReplication.applyForPromotion(names) } catch {
            // Set the upstream so that a retry can succeed. If the standby was already running when the agent started,
            // the agent cannot write its configuration until an upstream has been set.
            if settings.isSynchronousModeStrict { try? await replication.follow(.nobody, restart: false) }
            return .standbyNamesNotSet(error.explanation)
        }
        return .standbyNamesSet
    }

    /// Reserves the next timeline ID in the DCS. If the DCS rejects the reservation because it is based on a stale
    /// read, the method reads the DCS again and retries.
    private func reserveNextTimelineID() async -> Promotion.Event {
        var skipsForOtherSite = false
        if ruleState.role == .standbyLeader || cluster.wasLastLedByStandby {
            skipsForOtherSite = await archiver.canSkipTimelines(by: now + .seconds(2))
        }
        var state = cluster.current
        for _ in 0..<3 {
            let claim = TimelineIDReservation(
                currentTimeline: postgres.status.running?.timeline ?? Timeline(1), in: state,
                wasStandbyCluster: skipsForOtherSite, unused: unusedReservation)
            // A plan reserves its timeline before it commits. If `state` does not show the plan, the reservation below
            // therefore conflicts.
            if let obstacle = await upgradePlan.promotionObstacle(for: postgres.latest.directory, in: state) {
                return .timelineIDNotReserved(obstacle)
            }
            if let obstacle = await restorePlan.promotionObstacle(for: postgres.latest.directory, in: state) {
                return .timelineIDNotReserved(obstacle)
            }
            switch await dcs.claimTimeline(
                claim.newTimeline, after: state?.newestReservedTimeline, by: lease.dcsRequestDeadline())
            {
            case .written:
                cluster.recordReservedTimeline(claim.newTimeline)
                unusedReservation = claim
                return .timelineIDReserved(claim)
            case .unknown(let failure): return .timelineIDNotReserved("\(failure)")
            case .conflict:
                do throws(DCSError) { state = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) } catch {
                    return .timelineIDNotReserved("\(error)")
                }
            }
        }
        return .timelineIDNotReserved("all 3 attempts conflicted with another member's reservation")
    }

    private func promoteServer(_ claim: TimelineIDReservation, isolation: isolated any Actor = #isolation) async
        -> Promotion.Event
    {
        jobs.markIrreversible()
        citusWorker.notifyCoordinator(.beforePromote)
        let onSignalled = bindToActor { await self.promotionWasSignalled(isolation: isolation) }
        do throws(JobFailure) {
            try await postmaster.promote(claim, by: now + Self.promotionTimeout, onSignalled: onSignalled)
        } catch {
            // The error is logged here, because the job ends as cancelled after the server has been stopped.
            if !JobToken.current.isCancelled { log.error("could not promote PostgreSQL: \(error)") }
            let wasSignalled = lease.current.isPromotionRequested && !JobToken.current.isCancelled
            return .promotionFailed(error.explanation, wasTold: wasSignalled)
        }
        syncPlanner.beginStandbyReconnectGracePeriod()
        return .promoted
    }

    private func promotionWasSignalled(isolation: isolated any Actor = #isolation) async {
        unusedReservation = nil
        if !JobToken.current.isCancelled { leaseKeeper.record(.promotionSignalled) }
        await callbacks.didChangeRole(to: .promoted)
    }
}
