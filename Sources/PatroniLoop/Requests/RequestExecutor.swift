// Executes operators' requests from the REST API between two HA cycles.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class RequestExecutor {
    private static let busyMessage = "another task has just started"

    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let jobRunner: JobRunner
    private let jobDispatcher: JobDispatcher
    private let requests: RequestQueue
    private let observations: ObservationBuilder
    private let drill: FailoverDrill
    private let flightRecord: FlightRecordKeeper
    private let wakeUp: WakeUpSignal
    private let time: any TimeSource
    private let log: Logger

    init(
        postgres: PostgresStateCache, jobs: JobStatus, jobRunner: JobRunner, jobDispatcher: JobDispatcher,
        requests: RequestQueue, observations: ObservationBuilder,
        drill: FailoverDrill, flightRecord: FlightRecordKeeper, wakeUp: WakeUpSignal, time: any TimeSource, log: Logger
    ) {
        self.postgres = postgres
        self.jobs = jobs
        self.jobRunner = jobRunner
        self.jobDispatcher = jobDispatcher
        self.requests = requests
        self.observations = observations
        self.drill = drill
        self.flightRecord = flightRecord
        self.wakeUp = wakeUp
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    // MARK: Called by the REST API

    var shutdownRefusal: String? { requests.isClosed || requests.isShuttingDown ? RequestQueue.closedMessage : nil }

    /// Restarts PostgreSQL and waits for the outcome.
    func restart(_ request: RestartRequest, isolation: isolated any Actor = #isolation) async -> RestartOutcome {
        switch await requests.submit(ifClosed: .refused(RequestQueue.closedMessage), { .restart(request, $0) }) {
        case .refused(let reason): return .notRestarted(reason)
        case .started(let pending):
            // Stop waiting after one day. The restart itself has no timeout.
            let outcome = await pending.value(by: now + .seconds(86_400), time: time)
            return outcome == .succeeded ? .restarted : .notRestarted("restart failed")
        }
    }

    /// Returns false if a restart is already scheduled.
    func scheduleRestart(_ request: RestartRequest, at dueTime: ScheduledTime) -> Bool {
        requests.schedule(
            ScheduledRestart(
                at: dueTime, request: request, postmasterStartTime: postgres.status.running?.postmasterStartTime))
    }

    /// Returns why a reinitialization must not delete this member's data, or nil. The check runs before the job starts,
    /// so that a refused request does not cancel another job. The job repeats the check.
    func reasonToKeepData(_ request: ReinitRequest) async -> String? {
        var request = request
        switch jobs.current?.job {
        // These jobs can end before the request leaves the queue, so they must not cause the check to be skipped.
        case .start, .follow, .checkDivergence: request.isForced = true
        default: break
        }
        guard case .startJob(let job, _) = evaluate(request) else { return nil }
        return await jobDispatcher.reasonToKeepData(before: job, using: request.method)
    }

    private func evaluate(_ request: ReinitRequest) -> OperatorRequestOutcome {
        observations.evaluate(.reinitialize(force: request.isForced, fromLeader: request.method == .baseBackup))
    }

    /// Returns nil once the job has passed its checks, or the reason for the refusal.
    func reinitialize(_ request: ReinitRequest, isolation: isolated any Actor = #isolation) async -> ReinitRefusal? {
        await requests.submit(ifClosed: ReinitRefusal(RequestQueue.closedMessage)) {
            .reinitialize(request, $0)
        }
    }

    /// Returns nil once the failover drill has started, or the reason for the refusal.
    func startDrill(isolation: isolated any Actor = #isolation) async -> String? {
        await requests.submit(ifClosed: RequestQueue.closedMessage) { .failoverDrill($0) }
    }

    // MARK: Called by the HA loop

    /// Executes all queued requests. It is called right after a cycle, while the cached state is fresh.
    func handlePending(isolation: isolated any Actor = #isolation) async {
        // Collect a finished job first, because an operator might request a restart as soon as the previous restart has
        // been reported as finished.
        if !requests.isEmpty { jobRunner.collectFinishedJob() }
        // During a short internal job, leave the requests queued instead of refusing them. They are handled after the
        // job ends.
        if isRunningShortJob, !requests.isClosed { return }
        while let request = requests.dequeue() {
            switch request {
            case .restart(let restart, let caller): caller.resume(returning: startRestart(restart))
            case .reinitialize(let request, let caller):
                await startReinitialization(PendingReinit(request, caller: caller))
            case .failoverDrill(let caller):
                caller.resume(returning: requests.isClosed ? RequestQueue.closedMessage : await drill.start())
            }
        }
    }

    /// Starts the scheduled restart if it is due. Otherwise returns the time until it is due, or nil if no timer is
    /// needed.
    func handleScheduledRestart(isolation: isolated any Actor = #isolation) -> Duration? {
        requests.runScheduledRestart(observations.current()) { request in
            switch observations.evaluate(.restart(request)) {
            case .startJob(let job, _):
                jobDispatcher.start(job, isolation: isolation)
                flightRecord.record(.jobRequested(job))
            case .refused(let refusal): log.info("skipping the scheduled restart: \(refusal.text)")
            }
        }
    }

    private var isRunningShortJob: Bool {
        switch jobs.current?.job {
        case .checkDivergence, .follow(_, restart: false): true
        default: false
        }
    }

    private func startRestart(_ request: RestartRequest, isolation: isolated any Actor = #isolation)
        -> RequestQueue.RestartResponse
    {
        if let shutdownRefusal { return .refused(shutdownRefusal) }
        // A server that is shutting down has this status too.
        if postgres.status == .starting, !jobs.isDemoting { return .refused("postgres is still starting") }
        switch observations.evaluate(.restart(request)) {
        case .refused(let refusal):
            if case .restartConditionNotMet(let condition) = refusal { log.info("\(condition.text)") }
            return .refused(refusal.text)
        case .startJob(let job, _):
            guard let outcome = jobDispatcher.start(job) else { return .refused(Self.busyMessage) }
            flightRecord.record(.jobRequested(job))
            wakeUp.wake(.apiRequest)
            return .started(outcome: outcome)
        }
    }

    private func startReinitialization(_ reinit: PendingReinit, isolation: isolated any Actor = #isolation) async {
        if let shutdownRefusal { return reinit.refuse(ReinitRefusal(shutdownRefusal)) }
        switch evaluate(reinit.request) {
        case .refused(.alreadyInProgress(let job)):
            reinit.refuse(ReinitRefusal(OperatorRequestRefusal.alreadyInProgress(job).text, isJobInProgress: true))
        case .refused(let refusal): reinit.refuse(ReinitRefusal(refusal.text))
        case .startJob(let job, let jobToCancel):
            if jobToCancel != nil { await jobRunner.cancel() }
            guard jobDispatcher.start(job, for: reinit) != nil else {
                return reinit.refuse(ReinitRefusal(Self.busyMessage))
            }
            flightRecord.record(.jobRequested(job))
            wakeUp.wake(.apiRequest)
        }
    }
}
