// The polling helpers of all tests: one waits for a condition, and one checks that a condition keeps holding.

/// The clock that ``eventually`` and ``steadily`` use.
package protocol PollingClock: Sendable {
    /// The time since an arbitrary origin.
    var elapsed: Duration { get }
    /// The factor by which timeouts are extended.
    var timeoutFactor: Double { get }
    func pause(for duration: Duration) async throws
}

package enum Polling {
    @TaskLocal package static var clock: any PollingClock = RealPollingClock()
}

private struct RealPollingClock: PollingClock {
    private let origin = ContinuousClock.now

    var elapsed: Duration { ContinuousClock.now - origin }
    /// A busy machine gets more time, because the tests check whether something happens, and not how fast.
    var timeoutFactor: Double { min(10, Patience.crowd) }
    func pause(for duration: Duration) async throws { try await Task.sleep(for: duration) }
}

package struct UnmetCondition: Error, CustomStringConvertible {
    package let description: String
}

/// Repeats `check` until it returns a value, and throws after `limit`. If `check` throws, it is repeated too, and the
/// timeout reports the last error. By default, the pause between two checks grows with the wait, from 150 ms to 1 s,
/// because many checks start a process. To observe a short-lived state, pass a fixed `pause`.
@discardableResult
package func eventually<Value>(
    _ what: @autoclosure () -> String, within limit: Duration = .seconds(30),
    every pause: Duration? = nil,
    file: String = #fileID, line: Int = #line, _ check: () async throws -> Value?
) async throws -> Value {
    let clock = Polling.clock
    let start = clock.elapsed
    while true {
        var detail = ""
        do {
            if let value = try await check() { return value }
        } catch {
            detail = "\n  last error: \(error)"
        }
        let waited = clock.elapsed - start
        if waited > limit * clock.timeoutFactor {
            throw UnmetCondition(
                description: "\(file):\(line): timed out after \(limit) waiting for: \(what())\(detail)")
        }
        try await clock.pause(for: pause ?? min(max(waited / 8, .milliseconds(150)), .seconds(1)))
    }
}

/// Waits until `condition` is true. Without this overload, `false` would count as a value and end the wait.
package func eventually(
    _ what: @autoclosure () -> String, within limit: Duration = .seconds(30),
    every pause: Duration? = nil,
    file: String = #fileID, line: Int = #line, _ condition: () async throws -> Bool
) async throws {
    try await eventually(what(), within: limit, every: pause, file: file, line: line) { () -> Void? in
        try await condition() ? () : nil
    }
}

/// Checks `condition` repeatedly for all of `duration`, and throws as soon as it is false.
package func steadily(
    _ what: String, for duration: Duration, every pause: Duration = .milliseconds(200), file: String = #fileID,
    line: Int = #line, _ condition: () async throws -> Bool
) async throws {
    let clock = Polling.clock
    let start = clock.elapsed
    while true {
        let elapsed = clock.elapsed - start
        guard try await condition() else {
            throw UnmetCondition(description: "\(file):\(line): no longer true after \(elapsed): \(what)")
        }
        if elapsed >= duration { return }
        try await clock.pause(for: min(pause, duration - elapsed))
    }
}
