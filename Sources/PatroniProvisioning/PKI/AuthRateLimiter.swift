// Slows down token guessing: after each failure, an address has to wait twice as long before its next attempt.

import PatroniSupport

struct AuthRateLimiter: Sendable {
    static let maximumDelay = Duration.seconds(60)
    /// The maximum number of client addresses that have their own delay. All further addresses share one delay, which
    /// limits both memory use and the rate of token guessing.
    static let maximumTrackedAddresses = 1024
    private static let failureRetention = Duration.seconds(600)

    private var delays: [String: (length: Duration, end: Moment)] = [:]

    func allows(_ address: String, at now: Moment) -> Bool {
        delays[bucketKey(for: address)].map { now >= $0.end } ?? true
    }

    mutating func recordFailure(_ address: String, at now: Moment) {
        delays = delays.filter { now - $0.value.end < Self.failureRetention }
        let key = bucketKey(for: address)
        let length = delays[key].map { min($0.length * 2, Self.maximumDelay) } ?? .seconds(1)
        delays[key] = (length, now + length)
    }

    private func bucketKey(for address: String) -> String {
        delays[address] != nil || delays.count < Self.maximumTrackedAddresses ? address : "*"
    }
}
