// The retry state machine for one DCS request, which is repeated until a server responds or the deadline passes. It
// performs no I/O: `DCSGateway` executes its steps.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// Retries in rounds that try each server once, with growing delays between rounds (DCS-055).
struct RetrySchedule<Server: Sendable>: Sendable {
    enum Step: Sendable {
        /// Start a new round by discovering the servers, which must finish by this time. The remaining time is reserved
        /// for the requests.
        case findServers(by: Moment)
        case send(Server, until: Moment)
        /// No server responded in this round. Members add jitter to the delay, so that they do not all retry at once.
        case waitBeforeNextRound(Duration, atLeast: Duration)
        /// Stop retrying. The failure is nil if there was no time for even one attempt.
        case giveUp(DCSError?)
    }

    private let attemptsPerServer: [Int]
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
    /// Whether the last attempt had so little time that its failure says nothing about the server's health.
    private var wasLastAttemptTooShort = false
    private var serverRequestedDelay: Duration = .zero

    /// `attemptsPerServer` gives the number of attempts per server that must fit before the deadline, for one server,
    /// two servers, and so on. The last entry applies to all larger clusters. A hanging server therefore never uses up
    /// the whole timeout.
    init(attemptsPerServer: [Int], isUrgent: Bool = true, by deadline: Moment) {
        (self.attemptsPerServer, self.isUrgent, self.deadline) = (attemptsPerServer, isUrgent, deadline)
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

    mutating func beginRound(_ servers: [Server], at now: Moment) {
        remainingServers = servers[...]
        let count = max(1, servers.count)
        attemptTimeout = max(
            .seconds(1), (deadline - now) / (count * attemptsPerServer[min(count, attemptsPerServer.count) - 1]))
    }

    /// Records the failure of the last step.
    mutating func record(_ problem: RequestFailure) {
        // If no server was found, the round is over.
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
