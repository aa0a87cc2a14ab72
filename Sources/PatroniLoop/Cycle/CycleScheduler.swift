// Decides when the next HA cycle starts.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport

final class CycleScheduler {
    /// How long a check of the synchronous standbys between cycles waits for them to catch up.
    private static let syncCatchUpTimeout: Duration = .seconds(1)

    private let config: ActiveConfiguration
    private let lease: LeaseStatus
    private let requests: RequestQueue
    private let requestExecutor: RequestExecutor
    private let syncReplication: SyncReplicationManager
    private let rateLimiter: CycleRateLimiter
    private let wakeUp: WakeUpSignal
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, lease: LeaseStatus, requests: RequestQueue, requestExecutor: RequestExecutor,
        syncReplication: SyncReplicationManager, rateLimiter: CycleRateLimiter, wakeUp: WakeUpSignal,
        time: any TimeSource
    ) {
        self.config = config
        self.lease = lease
        self.requests = requests
        self.requestExecutor = requestExecutor
        self.syncReplication = syncReplication
        self.rateLimiter = rateLimiter
        self.wakeUp = wakeUp
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Waits for an event, or until `delay` has passed since the start of the last cycle. The wait is never longer than
    /// `loop_wait`, and ends in time for a lock renewal, a scheduled restart or the expiry of a failsafe promise.
    func waitForNextCycle(lastStart: Moment, delay: Duration?, isolation: isolated any Actor = #isolation) async {
        if rateLimiter.isThrottled, !requests.isShuttingDown {
            await time.sleep(until: lastStart + CycleRateLimiter.throttledInterval)
        }
        let longest = min(settings.loopWait, lease.current.renewalInterval(ttl: settings.ttl) ?? settings.loopWait)
        let interval = min(delay ?? longest, requestExecutor.handleScheduledRestart() ?? longest, longest)
        var deadline = lastStart + interval
        if let promise = lease.current.failsafePromise, promise.isValid(at: lastStart) {
            deadline = min(deadline, promise.until)
        }
        await waitPollingPrimary(until: deadline)
        if interval < .milliseconds(100) { rateLimiter.recordImmediateRerun() }
    }

    private func waitPollingPrimary(until deadline: Moment, isolation: isolated any Actor = #isolation) async {
        var deadline = deadline
        while true {
            let next = syncReplication.pollInterval.map { min(deadline, now + $0) } ?? deadline
            let cause = await wakeUp.wait(until: next, time: time)
            rateLimiter.recordWakeUp(cause)
            if cause != nil || now >= deadline { return }
            if let delay = await syncReplication.poll(until: min(deadline, now + Self.syncCatchUpTimeout)) {
                deadline = min(deadline, now + delay)
            }
        }
    }
}
