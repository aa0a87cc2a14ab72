// What a long task may still do: asked right before every step that can't be taken back.

import Glibc
import PatroniSupport
import Synchronization
import SystemPackage

/// A disk, a script or the whole machine may have stood still since a task began; meanwhile the task was called off, or
/// another member leads. So the code that starts, stops, promotes or writes asks right before it does.
///
/// A permission belongs to the running task, as its cancellation does. Unlike that it can also be asked on other threads,
/// where the step is taken, and knows until when there may be a primary.
package final class Permission: Sendable {
    /// A task without a permission of its own can't be called off, and may do everything.
    @TaskLocal package static var current = Permission()

    private struct State {
        var isCalledOff = false
        var primaryEnds: Moment?
    }

    private let state = Mutex(State())

    package init() {}

    /// A permission that was called off stays so.
    package func callOff() { state.withLock { $0.isCalledOff = true } }

    /// Until when a primary may run here; nil: without a limit.
    package func limitPrimary(until end: Moment?) { state.withLock { $0.primaryEnds = end } }

    package var isCalledOff: Bool { state.withLock { $0.isCalledOff } }

    /// A primary may run only as long as a lease allows.
    package var isPrimaryLimited: Bool { state.withLock { $0.primaryEnds != nil } }

    /// The lease under which a primary may run is over.
    package func isPrimaryOver(at now: Moment) -> Bool {
        state.withLock { state in state.primaryEnds.map { $0 <= now } ?? false }
    }

    /// Why nothing may be done any more, or nothing that makes a primary; nil: go on.
    package func refusal(at now: Moment, asPrimary: Bool = false) -> String? {
        if isCalledOff { return "called off" }
        return asPrimary && isPrimaryOver(at: now) ? "the leader key was lost" : nil
    }
}

/// As ``offPool(_:)``, for changes: a queue or a dead disk may hold them up until the task has been called off.
package func changeOffPool<Value: Sendable>(
    _ path: FilePath, _ body: @escaping @Sendable () throws(FileError) -> Value
) async throws(FileError) -> Value {
    let permission = Permission.current
    return try await offPool { () throws(FileError) -> Value in
        if permission.isCalledOff { throw FileError("change", path, Errno(ECANCELED)) }
        return try body()
    }
}
