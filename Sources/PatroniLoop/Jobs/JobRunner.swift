// Runs one long job at a time, concurrently with the HA cycles.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The current job as other components see it. Only ``JobRunner`` can start or end a job.
final class JobStatus {
    /// The running job, or a finished job whose outcome has not been passed to the rules yet.
    fileprivate(set) var current: RunningJob?
    fileprivate var cancellationToken = JobToken()
    fileprivate var isOutcomeFinal = false
    fileprivate var hasRestartBegunStop = false
    /// The switchover or failover request for which ``Job/prepareHandover(_:)`` has succeeded.
    private(set) var preparedRequest: FailoverRequest?

    var isIdle: Bool { current == nil }
    var isPromoting: Bool { current?.job == .promote }
    var isDemoting: Bool { current?.job.isDemotion == true }

    /// Whether no job is about to stop or start the postmaster, so that a suspension lasts and can be undone.
    var leavesServerRunning: Bool {
        switch current?.job {
        case nil, .prepareHandover: true
        case .restart: !hasRestartBegunStop
        default: false
        }
    }

    func markRestartStopping() { hasRestartBegunStop = true }

    /// Whether the current job fills or rewrites the data directory. The agent writes no state files during such a job,
    /// because they would obstruct the job or be deleted. Other jobs can also run for a long time, so state files are
    /// still written during those.
    var isRewritingDataDirectory: Bool {
        switch current?.job {
        case .bootstrap, .bootstrapStandbyLeader, .clone, .reinitialize, .reinitializeFromLeader, .rewind,
            .majorUpgrade, .restore, .activateRestoredData:
            true
        case nil, .start, .promote, .prepareHandover, .demote, .restart, .follow, .checkDivergence, .copySlots: false
        }
    }

    func recordPreparedRequest(_ request: FailoverRequest?) { preparedRequest = request }

    /// Records that the job has passed its point of no return.
    func markIrreversible() { current?.isIrreversible = true }

    /// Records that the job is only cleaning up, so that a cancellation from now on does not replace its outcome.
    func markOutcomeFinal() { isOutcomeFinal = true }

    /// Sets the time until which the job is allowed to run PostgreSQL as a primary. Nil removes the limit.
    func allowPrimaryRole(until end: Moment?) { cancellationToken.allowRunningAsPrimary(until: end) }
}

/// Starts and cancels jobs, and delivers their outcomes. No two jobs ever operate on PostgreSQL at the same time (HA-386).
final class JobRunner {
    private struct ActiveJob {
        /// Identifies the job, so that a late result from an abandoned job is not mistaken for the result of the next
        /// job.
        let id: Int
        let job: Job
        let task: Task<Void, Never>
        let outcome: PendingValue<JobOutcome>
    }

    private var running: ActiveJob?
    /// The job whose outcome has not been passed to the rules yet.
    private(set) var uncollectedResult: (job: Job, outcome: JobOutcome)?
    private(set) var startedJobCount = 0

    private let config: ActiveConfiguration
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let leaseKeeper: LeaseKeeper
    private let board: StatusBoard
    private let flightRecord: FlightRecordKeeper
    private let lostWALReporter: LostWALReporter
    private let stateFiles: StateFiles
    private let wakeUp: WakeUpSignal
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, ruleState: RuleStateHolder, jobs: JobStatus, leaseKeeper: LeaseKeeper,
        board: StatusBoard, flightRecord: FlightRecordKeeper, lostWALReporter: LostWALReporter, stateFiles: StateFiles,
        wakeUp: WakeUpSignal, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.ruleState = ruleState
        self.jobs = jobs
        self.leaseKeeper = leaseKeeper
        self.board = board
        self.flightRecord = flightRecord
        self.lostWALReporter = lostWALReporter
        self.stateFiles = stateFiles
        self.wakeUp = wakeUp
        self.time = time
        self.log = log
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Runs `body` as `job`, with a new cancellation token. Returns the future outcome, or nil if another job is current.
    @discardableResult
    func start(_ job: Job, isolation: isolated any Actor = #isolation, body: @escaping () async -> JobOutcome)
        -> PendingValue<JobOutcome>?
    {
        guard jobs.isIdle else { return nil }
        startedJobCount += 1
        let (id, token, outcome) = (startedJobCount, JobToken(), PendingValue<JobOutcome>())
        jobs.current = RunningJob(job: job, since: now)
        (jobs.cancellationToken, jobs.isOutcomeFinal, jobs.hasRestartBegunStop) = (token, false, false)
        board.publishSnapshot()
        leaseKeeper.record(.jobStarted(job))
        let task = Task {
            let result = await JobToken.$current.withValue(token) {
                _ = isolation
                return await body()
            }
            // Report a cancelled job as `cancelled` even if it failed, because that failure does not indicate a problem
            // with the server.
            let wasInterrupted = token.isCancelled && result != .succeeded && !jobs.isOutcomeFinal
            finish(id, with: wasInterrupted ? .cancelled : result, isolation: isolation)
        }
        running = ActiveJob(id: id, job: job, task: task, outcome: outcome)
        return outcome
    }

    /// Cancels the running job and returns its outcome, even if the job had already finished. A cancelled job makes no
    /// further changes. The wait for the job to exit has a timeout, because the primary might have to be stopped next.
    @discardableResult
    func cancel(isolation: isolated any Actor = #isolation) async -> JobOutcome {
        if let running {
            // A demotion always completes. Cancelling its task only makes it faster.
            if !running.job.isDemotion { jobs.cancellationToken.cancel() }
            running.task.cancel()
            let deadline = now + Self.cancellationTimeout(for: running.job)
            if await withDeadline(deadline, time: time, { [task = running.task] in await task.value }) == nil {
                log.error(
                    "task \"\(running.job.name)\" was cancelled but is still running, continuing without waiting for it"
                )
                finish(running.id, with: .cancelled)
            }
        }
        let outcome = uncollectedResult?.outcome ?? .cancelled
        collectFinishedJob()
        return outcome
    }

    /// Passes the outcome of a finished job to the rules and allows the next job to start. A job that finishes during a cycle is
    /// not collected until the next one, because the cycle's observation might predate the end of the job.
    func collectFinishedJob() {
        guard let finished = uncollectedResult.take() else { return }
        jobs.current = nil
        ruleState.recordEnd(of: finished.job, finished.outcome, at: now, settings: settings)
    }

    /// Records the outcome of the job with this `id` and wakes the HA loop. It has no effect if ``cancel(isolation:)``
    /// has already given up waiting for that job.
    private func finish(_ id: Int, with outcome: JobOutcome, isolation: isolated any Actor = #isolation) {
        guard let running, running.id == id else { return }
        let job = running.job
        if case .failed(let reason) = outcome {
            log.error("\(ruleState.current.jobShownToOperators(for: job).name) failed: \(reason)")
        }
        let duration = now - (jobs.current?.since ?? now)
        flightRecord.record(.jobEnded(job, outcome, took: duration))
        lostWALReporter.checkForLostWAL(after: job, duration: duration)
        switch job {
        case .bootstrap, .bootstrapStandbyLeader, .clone, .reinitialize, .reinitializeFromLeader, .majorUpgrade,
            .restore, .activateRestoredData, .rewind:
            stateFiles.invalidate()
        default: break
        }
        (self.running, uncollectedResult) = (nil, (job, outcome))
        leaseKeeper.record(.jobEnded(job))
        running.outcome.resolve(outcome)
        // The rules react to the outcome immediately (HA-165).
        wakeUp.wake(.jobFinished)
    }

    /// Returns how long to wait for a cancelled job to end. A job that fills or rewrites the data directory gets more
    /// time, because its external tool must exit before the next job starts.
    private static func cancellationTimeout(for job: Job) -> Duration {
        switch job {
        case .clone, .reinitialize, .reinitializeFromLeader, .rewind, .majorUpgrade, .restore, .activateRestoredData:
            .seconds(20)
        default: .seconds(3)
        }
    }
}
