// The requests from operators and signals that the HA loop has not handled yet.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Queues requests until the current HA cycle has ended, so that they cannot change the state that the cycle has
/// observed. Every new request wakes the loop.
final class RequestQueue {
    /// A request whose caller waits for the response. A `String` response is the reason for a refusal.
    enum Request {
        case restart(RestartRequest, CheckedContinuation<RestartResponse, Never>)
        case reinitialize(ReinitRequest, CheckedContinuation<ReinitRefusal?, Never>)
        case failoverDrill(CheckedContinuation<String?, Never>)
    }

    enum RestartResponse: Sendable {
        case refused(String)
        case started(outcome: PendingValue<JobOutcome>)
    }

    /// The response to all requests once a shutdown has been requested.
    static let closedMessage = "shutdown already in progress"

    private var pending: [Request] = []
    private(set) var scheduledRestart: ScheduledRestart?
    private(set) var isReloadRequested = false
    /// Whether the agent must exit after the current cycle.
    private(set) var isShuttingDown = false
    /// Whether the queue refuses new requests, because the agent has run its final HA cycle and is exiting.
    private(set) var isClosed = false

    private let wakeUp: WakeUpSignal
    private let host: any AgentHost
    private let time: any TimeSource
    private let log: Logger

    init(wakeUp: WakeUpSignal, host: any AgentHost, time: any TimeSource, log: Logger) {
        self.wakeUp = wakeUp
        self.host = host
        self.time = time
        self.log = log
    }

    var isEmpty: Bool { pending.isEmpty }

    /// Enqueues a request and waits for its response. If the queue is closed, returns `refusal` immediately.
    func submit<Response: Sendable>(
        ifClosed refusal: Response, _ request: (CheckedContinuation<Response, Never>) -> Request,
        isolation: isolated any Actor = #isolation
    ) async -> Response {
        if isClosed { return refusal }
        return await withCheckedContinuation { continuation in
            pending.append(request(continuation))
            wakeUp.wake(.apiRequest)
        }
    }

    /// Removes the oldest request. The caller must resume its continuation.
    func dequeue() -> Request? { pending.isEmpty ? nil : pending.removeFirst() }

    /// Refuses all further requests.
    func close() {
        isClosed = true
        host.notifyServiceManager(of: .stopping)
    }

    // MARK: Signals

    func requestShutdown() {
        isShuttingDown = true
        // The service manager is notified before anything is stopped (HA-011).
        host.notifyServiceManager(of: .stopping)
        wakeUp.wake(.processSignal)
    }

    func requestReload() {
        isReloadRequested = true
        host.notifyServiceManager(of: .reloading)
        wakeUp.wake(.processSignal)
    }

    /// Clears the reload request. A request that arrives during the reload causes another reload.
    func acknowledgeReload() { isReloadRequested = false }

    // MARK: The scheduled restart

    /// Returns false if a restart is already scheduled.
    func schedule(_ restart: ScheduledRestart) -> Bool {
        guard scheduledRestart == nil else { return false }
        scheduledRestart = restart
        wakeUp.wake(.apiRequest)
        return true
    }

    /// Returns false if no restart is scheduled.
    func cancelScheduledRestart() -> Bool {
        guard scheduledRestart.take() != nil else { return false }
        wakeUp.wake(.apiRequest)
        return true
    }

    /// Calls `start` if the scheduled restart is due, or discards the restart if it is obsolete (HA-158). If the
    /// restart is not due yet, returns the time remaining. Returns nil if no timer is needed.
    func runScheduledRestart(_ observation: @autoclosure () -> Observation, start: (RestartRequest) -> Void)
        -> Duration?
    {
        guard let scheduled = scheduledRestart else { return nil }
        let observation = observation()
        switch scheduled.dueState(observation) {
        case .notYetDue:
            // No timer is needed during a job or in maintenance mode, because the end of either starts a cycle.
            if observation.settings.isPaused || observation.job != nil { return nil }
            return max(scheduled.at.time - time.wallTime, .milliseconds(100))
        case .alreadyRestarted:
            log.info("skipping the scheduled restart: PostgreSQL has been restarted since it was scheduled")
        case .missed: log.warning("skipping the scheduled restart: the scheduled time was missed")
        case .dueNow: start(scheduled.request)
        }
        scheduledRestart = nil
        return nil
    }
}
