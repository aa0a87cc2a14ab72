// Suspends the primary while another member might have taken over, to prevent split-brain.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class SuspensionController {
    /// Suspensions shorter than this are not logged or counted. A short one is normal, because a new agent process
    /// always suspends PostgreSQL until its first DCS write has succeeded.
    private static let reportingThreshold: Duration = .milliseconds(300)

    private var state = SuspensionState() {
        didSet { board.recordSuspension(isRequired: state.requiredSince != nil, isAwaitingLease: state.awaitsLease) }
    }
    private var isSignalling = false
    /// Whether the suspension in progress has signalled every process, and only waits for them to stop.
    private var hasSignalledAll = false
    private var isAbortingPromotion = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let takeoverLists: TakeoverLists
    private let fencing: FencingController
    private let board: StatusBoard
    private let flightRecord: FlightRecordKeeper
    private let postmaster: any PostmasterControl
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, ruleState: RuleStateHolder, jobs: JobStatus,
        lease: LeaseStatus,
        takeoverLists: TakeoverLists, fencing: FencingController, board: StatusBoard, flightRecord: FlightRecordKeeper,
        postmaster: any PostmasterControl, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.takeoverLists = takeoverLists
        self.fencing = fencing
        self.board = board
        self.flightRecord = flightRecord
        self.postmaster = postmaster
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The time at which suspending PostgreSQL became necessary, or nil if PostgreSQL is allowed to run.
    var requiredSince: Moment? { state.requiredSince }
    /// Whether PostgreSQL must be suspended or has not been resumed yet.
    var isSuspensionRequiredOrInEffect: Bool { state.isRequiredOrInEffect }
    /// Whether all PostgreSQL processes have received the signal to suspend.
    var isPostgresSuspended: Bool { state.isRequiredAndSignalSent && (!isSignalling || hasSignalledAll) }

    /// See ``SuspensionState/awaitsLease``.
    var awaitsLease: Bool { state.awaitsLease }

    /// Returns whether a status query that began at `start` might have failed because of the suspension.
    func wasSuspended(since start: Moment) -> Bool { state.wasSuspended(since: start) }

    /// Updates the suspension state from the result of a PostgreSQL status query.
    func updateState(isSuspended: Bool, hasPostmasterExited: Bool) {
        if isSuspended { state.adoptPreviousAgentSuspension(at: now) }
        if hasPostmasterExited { state.markPostmasterExited() }
    }

    /// Clears the suspension state after a demotion, because PostgreSQL has been stopped and restarts as an unsuspended
    /// standby.
    func clearAfterDemotion() {
        if ruleState.role != .primary, state.isRequiredOrInEffect, !jobs.isDemoting { state.markPostmasterExited() }
    }

    /// Suspends a primary, or stops a server that is being promoted.
    func suspend(isolation: isolated any Actor = #isolation) async {
        if jobs.isPromoting, lease.current.isPromotionRequested { return await abortPromotion() }
        guard state.requiredSince == nil, ruleState.role == .primary, !jobs.isDemoting else { return }
        let start = now
        state.begin(at: start)
        await sendPendingSignals()
        Task {
            _ = isolation
            await time.sleep(until: start + Self.reportingThreshold)
            guard state.requiredSince == start else { return }
            log.error(
                """
                suspending PostgreSQL to prevent split-brain: the DCS is unreachable and too few standbys are \
                responding
                """
            )
            board.countSuspension()
            flightRecord.record(.primarySuspended)
        }
    }

    /// Completes the suspension that the fencer has begun while the agent was frozen. The rules then either
    /// acquire the lock again or stop the server. Returns true if a suspension has begun, which outdates the HA cycle's facts.
    func suspendIfFenced(isolation: isolated any Actor = #isolation) async -> Bool {
        guard !state.awaitsLease, ruleState.role == .primary, jobs.isIdle, postgres.lastStatusAsPrimary != nil else {
            return false
        }
        guard fencing.hasDeadlinePassed else {
            // The fencer can act on a deadline that has just been replaced. The heartbeat service ends that suspension.
            if !isSignalling, state.requiredSince == nil, fencing.takeFencerSuspension() { state.markSuspended() }
            return false
        }
        state.awaitLease(at: now)
        log.warning(
            "suspending PostgreSQL to prevent split-brain: the agent was frozen until the deadline of the fencer")
        board.countSuspension()
        flightRecord.record(.primarySuspended)
        await sendPendingSignals()
        return true
    }

    /// Resumes PostgreSQL, unless it is being demoted or the lease has expired. After an election, the rules must first see
    /// the DCS with this member's lock, because another member might have been the leader in between.
    func resume(isolation: isolated any Actor = #isolation) async {
        let hasLease = lease.isValid && !fencing.hasDeadlinePassed && lease.current.raceSnapshot == nil
        if jobs.isDemoting || state.awaitsLease && !hasLease { return }
        if !isSignalling, fencing.takeFencerSuspension() { state.markSuspended() }
        let start = state.end()
        if start != nil { fencing.refreshDeadlines(isSuspended: isPostgresSuspended) }
        await sendPendingSignals()
        guard let start, !state.isRequiredOrInEffect else { return }
        let duration = now - start
        if duration < Self.reportingThreshold { return }
        log.warning("resumed PostgreSQL after a suspension of \(duration.preciseDescription)")
        flightRecord.record(.primaryResumed(after: duration))
    }

    /// Suspends PostgreSQL again if one of its processes has been resumed. Any program that runs as the same OS user
    /// can resume a process with SIGCONT.
    func suspendAgainIfRunning(isolation: isolated any Actor = #isolation) async {
        let start = state.requiredSince
        guard state.beginVerificationIfDue(at: now), await postmaster.hasRunningProcesses(),
            state.requiredSince == start,
            state.isRequiredAndSignalSent, !jobs.isDemoting
        else { return }
        state.markSignalLost()
        await sendPendingSignals()
        log.error("suspended PostgreSQL again: one of its processes was running, probably because it received SIGCONT")
    }

    /// Starts PostgreSQL as a primary. A new postmaster would accept writes, so the start waits while a suspension is required.
    func startPrimary(timeout: Duration, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        while lease.isValid, !settings.isPaused, !JobToken.current.isCancelled, takeoverLists.requiresSuspension {
            if takeoverLists.writeDeadlines.forSuccessorsKey.isReplacedAsLeader(me) {
                throw JobFailure("another member has taken over as leader")
            }
            await time.sleep(until: now + .milliseconds(50))
        }
        state.markPostmasterExited()
        fencing.refreshDeadlines(isSuspended: isPostgresSuspended)
        try await postmaster.start(.primary, timeout: timeout)
        guard state.requiredSince != nil else { return }
        state.markSignalLost()
        await sendPendingSignals()
    }

    /// Call it before a restart stops PostgreSQL. From then on, the fencer kills a server that can still commit.
    func prepareForRestart() {
        jobs.markRestartStopping()
        fencing.refreshDeadlines(isSuspended: isPostgresSuspended)
    }

    func prepareForAgentExit() { fencing.recordAgentExit() }

    /// Stops a suspended server before the agent exits in maintenance mode, which normally leaves PostgreSQL running. Nothing
    /// would resume the server later, and resuming it now could cause split-brain.
    func stopIfSuspended() async {
        guard state.isRequiredOrInEffect, settings.isPaused else { return }
        log.warning(
            "stopping PostgreSQL before the agent exits: it is suspended, and another member might be the leader")
        do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + Timeouts.immediateStop) } catch {
            log.error("could not stop the suspended PostgreSQL: \(error)")
        }
    }

    /// Aborts a promotion by stopping PostgreSQL, because another member might take over. A promotion cannot be
    /// cancelled after PostgreSQL has been signalled. The server has no clients yet, so it is stopped instead of
    /// suspended.
    private func abortPromotion() async {
        guard !isAbortingPromotion else { return }
        isAbortingPromotion = true
        log.error(
            "aborting the promotion to prevent split-brain: the DCS is unreachable and too few standbys are responding")
        do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + Timeouts.immediateStop) } catch {
            log.error("could not stop PostgreSQL: \(error)")
        }
        isAbortingPromotion = false
    }

    /// Sends the outstanding suspend or resume signals to PostgreSQL, one at a time. Each signal goes to every
    /// PostgreSQL process, so overlapping signals could leave some processes suspended.
    private func sendPendingSignals(isolation: isolated any Actor = #isolation) async {
        guard !isSignalling else { return }
        isSignalling = true
        while let signal = state.pendingSignal {
            if signal == .suspend {
                state.markSuspended()
                let onSignalled = bindToActor { self.allProcessesWereSignalled(isolation: isolation) }
                await postmaster.suspend(onSignalled: onSignalled)
                hasSignalledAll = false
            } else if await postmaster.resume(before: lease.current.jobDeadline.end) {
                state.markResumed(at: now)
            } else {
                // The lease has expired. If another member has become the leader, this server is stopped without being resumed.
                break
            }
        }
        isSignalling = false
        if state.isRequiredAndSignalSent { fencing.refreshDeadlines(isSuspended: true) }
    }

    /// Postpones the fencing at once, because it is due only shortly after the suspension.
    private func allProcessesWereSignalled(isolation: isolated any Actor) {
        hasSignalledAll = true
        if isPostgresSuspended { fencing.refreshDeadlines(isSuspended: true) }
    }
}
