// Why a command can't go on, and how long it tries before it says so.

import PatroniPlatform
import PatroniSupport

/// The text says what is wrong and what to do.
struct MachineFailure: Error, Sendable, Equatable, CustomStringConvertible {
    var description: String
    /// Another attempt would end the same way.
    var isFinal: Bool

    init(_ description: String, isFinal: Bool = false) {
        self.description = description
        self.isFinal = isFinal
    }

    /// For errors of lower modules, which describe themselves.
    static func catching<Value>(_ body: () throws -> Value) throws(MachineFailure) -> Value {
        do { return try body() } catch { throw MachineFailure("\(error)") }
    }
}

/// Repeats `attempt` until it succeeds; at the limit its last failure is thrown.
func eventually<Value>(
    within limit: Duration, _ attempt: () async throws(MachineFailure) -> Value
) async throws(MachineFailure) -> Value {
    let time = SystemTime()
    let deadline = time.now + limit
    while true {
        do throws(MachineFailure) { return try await attempt() } catch {
            if error.isFinal || time.now >= deadline || Task.isCancelled { throw error }
        }
        await time.sleep(until: time.now + .milliseconds(300))
    }
}
