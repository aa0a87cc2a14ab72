// Operators' requests that come over the REST API: restart and reinitialize, now or later.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    static let tooLate = "patroni is shutting down"
    private static let taken = "another task has just begun"

    /// Runs `body` between two turns, right after one: its view is fresh, and no turn goes on with a view from before it.
    func betweenTurns<Value: Sendable>(
        _ body: @escaping @Sendable (isolated Agent) async -> Value
    ) async -> Value {
        if hasEnded { return await body(self) }
        return await withCheckedContinuation { continuation in
            requests.add { agent in continuation.resume(returning: await body(agent)) }
            wakeUps.wake(.request)
        }
    }

    private var isBrieflyBusy: Bool {
        switch job?.job {
        case .checkDivergence, .follow(_, restart: false): true
        default: false
        }
    }

    func attendToRequests() async {
        // An operator who was just told that a restart has ended may ask for the next.
        if !requests.isEmpty { closeEndedJobs() }
        // A short task of the agent's own is no reason to refuse a request; its end starts a turn.
        if isBrieflyBusy, !hasEnded { return }
        while let request = requests.takeFirst() { await request(self) }
    }

    package func restart(_ request: RestartRequest) async -> RestartOutcome {
        switch await betweenTurns({ agent in agent.begin(request) }) {
        case .refused(let why): return .notDone(why)
        case .begun(let ending):
            // Waits however long the restart takes: after a day no client is there to hear the answer.
            let outcome = await ending.value(by: now + .seconds(86_400), time: parts.time)
            return outcome == .succeeded ? .restarted : .notDone("restart failed")
        }
    }

    private enum RestartAnswer {
        case refused(String)
        case begun(PendingAnswer<JobOutcome>)
    }

    private func begin(_ request: RestartRequest) -> RestartAnswer {
        if hasEnded { return .refused(Self.tooLate) }
        if look.status == .starting { return .refused("postgres is still starting") }
        switch answer(.restart(request)) {
        case .refused(let refusal):
            if case .restartConditions(let condition) = refusal { log.info("\(condition.text)") }
            return .refused(refusal.text)
        case .begin(let job, _):
            guard let ending = begin(job) else { return .refused(Self.taken) }
            record(.requested(job))
            wakeUps.wake(.request)
            return .begun(ending)
        }
    }

    func answer(_ request: OperatorRequest) -> OperatorAnswer {
        request.answer(observation(of: cluster, job: job), memory, isRestartPending: !look.pendingRestart.isEmpty)
    }

    /// Returns false when a restart is scheduled already.
    package func schedule(_ request: RestartRequest, at time: ScheduledTime) -> Bool {
        guard requests.scheduledRestart == nil else { return false }
        let start = look.status.running?.postmasterStart
        requests.schedule(ScheduledRestart(at: time, request: request, postmasterStart: start))
        wakeUps.wake(.request)
        return true
    }

    func unschedule() -> Bool {
        guard requests.scheduledRestart != nil else { return false }
        requests.schedule(nil)
        wakeUps.wake(.request)
        return true
    }

    /// Begins the scheduled restart when it is due; else how long the loop may sleep before it is (HA-158).
    func attendToSchedule() -> Duration? {
        guard let scheduled = requests.scheduledRestart else { return nil }
        switch scheduled.due(observation(of: cluster, job: job)) {
        case .later:
            // The end of a job starts a turn by itself.
            if settings.isPaused || job != nil { return nil }
            return max(scheduled.at.time - parts.time.wallTime, .milliseconds(100))
        case .alreadyRestarted: log.info("the scheduled restart is dropped: PostgreSQL was restarted meanwhile")
        case .stale: log.warning("the scheduled restart is dropped: its time has passed")
        case .now:
            switch answer(.restart(scheduled.request)) {
            case .begin(let job, _):
                begin(job)
                record(.requested(job))
            case .refused(let refusal): log.info("the scheduled restart is dropped: \(refusal.text)")
            }
        }
        requests.schedule(nil)
        return nil
    }

    /// Nil when it has begun, else why not.
    package func reinitialize(force: Bool, fromLeader: Bool) async -> String? {
        await betweenTurns { agent in await agent.beginReinitialize(force: force, fromLeader: fromLeader) }
    }

    private func beginReinitialize(force: Bool, fromLeader: Bool) async -> String? {
        if hasEnded { return Self.tooLate }
        switch answer(.reinitialize(force: force, fromLeader: fromLeader)) {
        case .refused(let refusal): return refusal.text
        case .begin(let job, let cancelling):
            if cancelling != nil { await cancelJob() }
            guard begin(job) != nil else { return Self.taken }
            jobs.markRequested()
            record(.requested(job))
            wakeUps.wake(.request)
            return nil
        }
    }
}
