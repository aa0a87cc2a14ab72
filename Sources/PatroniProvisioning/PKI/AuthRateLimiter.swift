// Slows down token guessing: after each failure, an address has to wait twice as long before its next attempt.

import PatroniSupport

struct AuthRateLimiter: Sendable {
    static let maximumDelay = Duration.seconds(60)
    /// The number of addresses that are tracked individually. Further addresses share one delay, which bounds both
    /// memory and the number of guesses.
    static let maximumAddresses = 1024
    private static let retention = Duration.seconds(600)

    private var delays: [String: (length: Duration, end: Moment)] = [:]

    func allows(_ address: String, at now: Moment) -> Bool { delays[key(address)].map { now >= $0.end } ?? true }

    mutating func recordFailure(_ address: String, at now: Moment) {
        delays = delays.filter { now - $0.value.end < Self.retention }
        let key = key(address)
        let length = delays[key].map { min($0.length * 2, Self.maximumDelay) } ?? .seconds(1)
        delays[key] = (length, now + length)
    }

    private func key(_ address: String) -> String {
        delays[address] != nil || delays.count < Self.maximumAddresses ? address : "*"
    }
}
