// The retry state machine for one DCS request, which is repeated until a server responds or the deadline passes. It
// performs no I/O: `DCSGateway` executes its steps.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// Schedules the retries of one DCS request. Each round tries every server once, and the delay between rounds grows
/// (DCS-055).
struct RetrySchedule<Server: Sendable>: Sendable {
    enum Step: Sendable {
        /// Start a new round by discovering the servers. Discovery must finish by the given time, so that time remains
        /// for the requests.
        case findServers(by: Moment)
        case send(Server, until: Moment)
        /// No server responded in this round. Members add jitter to the delay, so that they do not all retry at once.
        case waitBeforeNextRound(Duration, atLeast: Duration)
        /// Stop retrying and report this error. The error is nil if the deadline passed before the first attempt.
        case giveUp(DCSError?)
    }

    private let attemptsPerServerByServerCount: [Int]
    private let isUrgent: Bool
    private let deadline: Moment
    /// The servers that have not been tried in this round, or nil before the round starts.
    private var remainingServers: ArraySlice<Server>?
    /// The timeout for each server in this round.
    private var attemptTimeout: Duration = .zero
    private(set) var failedRounds = 0
    /// Whether an attempt that received no response might have been applied.
    private(set) var mightHaveBeenApplied = false
    private var permanentFailure: DCSError?
    private var mostInformativeFailure: DCSError?
    /// Whether the last attempt had less than 500 ms, so that its failure is no evidence of a server problem.
    private var wasLastAttemptTooShort = false
    private var serverRequestedDelay: Duration = .zero

    /// Creates a schedule that divides the timeout into attempts, so that a hanging server cannot use up all of it. The
    /// first element of `attemptsPerServerByServerCount` applies if there is one server, the second if there are two,
    /// and so on. The last element applies to all larger clusters.
    init(attemptsPerServerByServerCount: [Int], isUrgent: Bool = true, by deadline: Moment) {
        (self.attemptsPerServerByServerCount, self.isUrgent, self.deadline) = (
            attemptsPerServerByServerCount, isUrgent, deadline
        )
    }

    mutating func next(at now: Moment, isCancelled: Bool = false) -> Step {
        if let permanentFailure { return .giveUp(permanentFailure) }
        if remainingServers?.isEmpty == true {
            remainingServers = nil
            failedRounds += 1
            defer { serverRequestedDelay = .zero }
            // Wait at most half of the remaining time, even if a busy server requests a longer delay. The other half is
            // reserved for more attempts, because the leader's lease might expire at the deadline.
            return .waitBeforeNextRound(
                .backoff(after: failedRounds, isUrgent: isUrgent),
                atLeast: min(serverRequestedDelay, (deadline - now) / 2))
        }
        if now >= deadline || isCancelled { return .giveUp(mostInformativeFailure) }
        guard let server = remainingServers?.popFirst() else {
            wasLastAttemptTooShort = false
            return .findServers(by: now + (deadline - now) / 2)
        }
        let end = min(deadline, now + attemptTimeout)
        wasLastAttemptTooShort = end - now < .milliseconds(500)
        return .send(server, until: end)
    }

    /// An attempt gets more time than the last response has needed. A DCS that is slow as a whole would otherwise never respond
    /// within its share of the deadline.
    mutating func beginRound(_ servers: [Server], at now: Moment, lastResponseTime: Duration = .zero) {
        remainingServers = servers[...]
        let count = max(1, servers.count)
        attemptTimeout = max(
            .seconds(1), lastResponseTime * 1.5,
            (deadline - now)
                / (count * attemptsPerServerByServerCount[min(count, attemptsPerServerByServerCount.count) - 1]))
    }

    /// Records the failure of the last step.
    mutating func record(_ problem: RequestFailure) {
        // If server discovery failed, no servers remain to be tried, which ends the round.
        remainingServers = remainingServers ?? []
        switch problem {
        case .permanentlyRejected(let failure): permanentFailure = failure
        case .notApplied(let failure, let wait): record(failure, wait)
        case .outcomeUnknown(let failure, let wait):
            mightHaveBeenApplied = true
            record(failure, wait)
        }
    }

    private mutating func record(_ failure: DCSError, _ wait: Duration?) {
        // An attempt that had too little time must not replace an earlier, more informative failure.
        if !wasLastAttemptTooShort || self.mostInformativeFailure == nil { self.mostInformativeFailure = failure }
        serverRequestedDelay = wait ?? .zero
    }
}
