// The error type of node commands, and a helper that retries until a timeout.

import PatroniPlatform
import PatroniSupport

/// An error whose description states the problem and how to fix it.
struct NodeError: Error, Sendable, Equatable, CustomStringConvertible {
    var description: String
    /// Whether a retry would fail in the same way.
    var isPermanent: Bool

    init(_ description: String, isPermanent: Bool = false) {
        self.description = description
        self.isPermanent = isPermanent
    }

    /// Runs `body` and converts any error to this type, keeping its description.
    static func catching<Value>(_ body: () throws -> Value) throws(NodeError) -> Value {
        do { return try body() } catch { throw NodeError("\(error)") }
    }
}

/// Repeats `attempt` until it succeeds. Throws the last error if that error is permanent or the time limit has passed.
func retrying<Value>(
    within limit: Duration, _ attempt: () async throws(NodeError) -> Value
) async throws(NodeError) -> Value {
    let time = SystemClock()
    let deadline = time.now + limit
    while true {
        do throws(NodeError) { return try await attempt() } catch {
            if error.isPermanent || time.now >= deadline || Task.isCancelled { throw error }
        }
        await time.sleep(until: time.now + .milliseconds(300))
    }
}
