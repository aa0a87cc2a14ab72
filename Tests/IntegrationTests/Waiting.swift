// Waits for a condition, with a deadline and a message that tells what was seen last.

import TestSupport

struct NeverHappened: Error, CustomStringConvertible {
    var what: String
    var within: Duration
    var last: String
    var description: String { "not within \(within): \(what)\n  last seen: \(last)" }
}

/// Repeats `check` until it returns a value; an error counts as "not yet" and is reported at the deadline. A busy machine gets
/// more time than `limit`: the tests ask whether something happens, not how fast.
@discardableResult
func eventually<Value: Sendable>(
    _ what: String, within limit: Duration = .seconds(30), every pause: Duration = .milliseconds(150),
    _ check: @Sendable () async throws -> Value?
) async throws -> Value {
    let began = ContinuousClock.now
    var last = "nothing"
    while true {
        do {
            if let value = try await check() { return value }
            last = "not so"
        } catch {
            last = "\(error)"
        }
        if ContinuousClock.now > began + limit * min(10, Patience.crowd) {
            throw NeverHappened(what: what, within: limit, last: last)
        }
        try await Task.sleep(for: pause)
    }
}

/// Waits until `condition` is true. Without this overload, `false` would count as a value and end the wait.
func eventually(
    _ what: String, within limit: Duration = .seconds(30), every pause: Duration = .milliseconds(150),
    _ condition: @Sendable () async throws -> Bool
) async throws {
    try await eventually(what, within: limit, every: pause) { () -> Void? in try await condition() ? () : nil }
}

/// Checks again and again, for all of `duration`, that something stays true.
func steadily(_ what: String, for duration: Duration, _ check: @Sendable () async throws -> Bool) async throws {
    let end = ContinuousClock.now + duration
    repeat {
        guard try await check() else {
            throw NeverHappened(what: "\(what), all the time", within: duration, last: "not so")
        }
        try await Task.sleep(for: .milliseconds(200))
    } while ContinuousClock.now < end
}
