// Slows down token guessing: after each failure, an address has to wait twice as long before its next attempt.

import PatroniSupport

struct AuthRateLimiter: Sendable {
    static let maximumDelay = Duration.seconds(60)
    /// The maximum number of client addresses that have their own delay. All further addresses share one delay, which
    /// limits both memory use and the rate of token guessing.
    static let maximumTrackedAddresses = 1024
    private static let failureRetention = Duration.seconds(600)

    private var lockoutByAddress: [String: (length: Duration, end: Moment)] = [:]

    func allows(_ address: String, at now: Moment) -> Bool {
        lockoutByAddress[bucketKey(for: address)].map { now >= $0.end } ?? true
    }

    mutating func recordFailure(_ address: String, at now: Moment) {
        lockoutByAddress = lockoutByAddress.filter { now - $0.value.end < Self.failureRetention }
        let key = bucketKey(for: address)
        let length = lockoutByAddress[key].map { min($0.length * 2, Self.maximumDelay) } ?? .seconds(1)
        lockoutByAddress[key] = (length, now + length)
    }

    private func bucketKey(for address: String) -> String {
        lockoutByAddress[address] != nil || lockoutByAddress.count < Self.maximumTrackedAddresses ? address : "*"
    }
}
