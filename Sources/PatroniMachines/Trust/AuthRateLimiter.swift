// Makes guessing slow: after each wrong token an address waits twice as long before the next one is looked at.

import PatroniCore

struct AuthRateLimiter: Sendable {
    static let longestWait = Duration.seconds(60)
    /// Beyond so many addresses all further ones share one wait, which bounds both memory and guesses.
    static let addresses = 1024
    private static let memory = Duration.seconds(600)

    private var waits: [String: (length: Duration, ends: Moment)] = [:]

    func mayTry(_ address: String, at now: Moment) -> Bool { waits[key(address)].map { now >= $0.ends } ?? true }

    mutating func wasWrong(_ address: String, at now: Moment) {
        waits = waits.filter { now - $0.value.ends < Self.memory }
        let key = key(address)
        let length = waits[key].map { min($0.length * 2, Self.longestWait) } ?? .seconds(1)
        waits[key] = (length, now + length)
    }

    private func key(_ address: String) -> String {
        waits[address] != nil || waits.count < Self.addresses ? address : "*"
    }
}
