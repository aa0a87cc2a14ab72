// The retry state machine for one DCS request, which is repeated until a server responds or the deadline passes. It
// performs no I/O: `StoreGateway` executes its steps.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// Retries in rounds that try each server once, with growing delays between rounds (DCS-055).
struct Attempts<Server: Sendable>: Sendable {
    enum Step: Sendable {
        /// Start a round with the servers that are found by this time. The remaining time is reserved for the requests.
        case findServers(by: Moment)
        case ask(Server, until: Moment)
        /// No server responded in this round. Members add jitter to the delay, so that they do not all retry at once.
        case wait(Duration, atLeast: Duration)
        /// Stop retrying. The failure is nil if there was no time for even one attempt.
        case giveUp(StoreFailure?)
    }

    private let tries: [Int]
    private let isUrgent: Bool
    private let deadline: Moment
    /// The servers that have not been tried in this round, or nil before the round starts.
    private var left: ArraySlice<Server>?
    /// The timeout for each server in this round.
    private var share: Duration = .zero
    private(set) var failedRounds = 0
    /// Whether an attempt that received no response might have been applied.
    private(set) var mayHaveHappened = false
    private var refusal: StoreFailure?
    private var failure: StoreFailure?
    /// Whether the last attempt had so little time that its failure is no evidence about the server.
    private var isCutShort = false
    private var askedWait: Duration = .zero

    /// `tries` gives the number of attempts per server that must fit before the deadline, for one server, two servers,
    /// and so on. The last entry applies to all larger clusters. A hanging server therefore never uses up the whole
    /// timeout.
    init(tries: [Int], isUrgent: Bool = true, by deadline: Moment) {
        (self.tries, self.isUrgent, self.deadline) = (tries, isUrgent, deadline)
    }

    mutating func next(at now: Moment, isCancelled: Bool = false) -> Step {
        if let refusal { return .giveUp(refusal) }
        if left?.isEmpty == true {
            left = nil
            failedRounds += 1
            defer { askedWait = .zero }
            // Half of the remaining time is reserved for more attempts, whatever delay a busy server requests, because
            // a lease might expire at the deadline.
            return .wait(
                .pause(after: failedRounds, isUrgent: isUrgent), atLeast: min(askedWait, (deadline - now) / 2))
        }
        if now >= deadline || isCancelled { return .giveUp(failure) }
        guard let server = left?.popFirst() else {
            isCutShort = false
            return .findServers(by: now + (deadline - now) / 2)
        }
        let end = min(deadline, now + share)
        isCutShort = end - now < .milliseconds(500)
        return .ask(server, until: end)
    }

    mutating func begin(_ servers: [Server], at now: Moment) {
        left = servers[...]
        let count = max(1, servers.count)
        share = max(.seconds(1), (deadline - now) / (count * tries[min(count, tries.count) - 1]))
    }

    /// Records the failure of the last step.
    mutating func note(_ problem: RequestFailure) {
        // If no server was found, the round is over.
        left = left ?? []
        switch problem {
        case .refused(let failure): refusal = failure
        case .notDone(let failure, let wait): note(failure, wait)
        case .unknown(let failure, let wait):
            mayHaveHappened = true
            note(failure, wait)
        }
    }

    private mutating func note(_ failure: StoreFailure, _ wait: Duration?) {
        // An attempt that was cut short must not hide an earlier, more informative failure.
        if !isCutShort || self.failure == nil { self.failure = failure }
        askedWait = wait ?? .zero
    }
}
