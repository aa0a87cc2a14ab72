// One request to a store's servers, repeated until one of them answers or the time is over. Pure: it says what to do next,
// and StoreGateway does it.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// Rounds in which every server is asked once, with growing waits in between (DCS-055).
struct Attempts<Server: Sendable>: Sendable {
    enum Step: Sendable {
        /// Begin a round with the servers that are known by this moment: the rest of the time is for asking them.
        case findServers(by: Moment)
        case ask(Server, until: Moment)
        /// No server of the round has answered. Members spread the wait, so that they don't come back all at once.
        case wait(Duration, atLeast: Duration)
        /// Nil: there was no time for a single attempt.
        case giveUp(StoreFailure?)
    }

    private let tries: [Int]
    private let isUrgent: Bool
    private let deadline: Moment
    /// The servers of this round that were not asked yet; nil before the round has begun.
    private var left: ArraySlice<Server>?
    /// How long each server of this round may take.
    private var share: Duration = .zero
    private(set) var failedRounds = 0
    /// An attempt that got no answer may have been carried out.
    private(set) var mayHaveHappened = false
    private var refusal: StoreFailure?
    private var failure: StoreFailure?
    /// The last attempt had so little time that its failure tells nothing about the server.
    private var isCutShort = false
    private var askedWait: Duration = .zero

    /// `tries`: how often each server can be asked within the time when there is one, when there are two, and so on; the
    /// last number counts for all larger clusters. So a server that hangs never costs all of the time.
    init(tries: [Int], isUrgent: Bool = true, by deadline: Moment) {
        (self.tries, self.isUrgent, self.deadline) = (tries, isUrgent, deadline)
    }

    mutating func next(at now: Moment, isCancelled: Bool = false) -> Step {
        if let refusal { return .giveUp(refusal) }
        if left?.isEmpty == true {
            left = nil
            failedRounds += 1
            defer { askedWait = .zero }
            // Half of the time is kept for more tries, however long a busy server wants to be left alone: a lease may run
            // out at the deadline.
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

    /// Takes in why the last step had no result.
    mutating func note(_ problem: RequestFailure) {
        // Where no server was found, the round is over.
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
        // An attempt cut short must not hide an earlier, more telling failure.
        if !isCutShort || self.failure == nil { self.failure = failure }
        askedWait = wait ?? .zero
    }
}
