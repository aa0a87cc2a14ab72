// Tracks whether a background job, such as a promotion, is still allowed to continue. A job checks its token
// immediately before every irreversible step.

import Glibc
import PatroniSupport
import Synchronization
import SystemPackage

/// Records whether a background job has been cancelled and when this member's leader lock expires. A disk, a script or
/// the whole host can stall while a job runs. In that time the job might be cancelled, or another member might become
/// the leader. Code that starts, stops or promotes PostgreSQL or writes files therefore checks this token immediately
/// beforehand.
///
/// The token is task-local. Unlike task cancellation, it can also be checked on other threads, and it includes the time
/// until which PostgreSQL is allowed to run as a primary.
package final class JobToken: Sendable {
    /// The current task's token. The default token imposes no restrictions.
    @TaskLocal package static var current = JobToken()

    private struct State {
        var isCancelled = false
        var leaseExpiry: Moment?
    }

    private let state = Mutex(State())

    package init() {}

    /// Cancels the job. Cancellation is permanent.
    package func cancel() { state.withLock { $0.isCancelled = true } }

    /// Sets the time until which a primary may run on this node. Nil removes the limit.
    package func allowRunningAsPrimary(until end: Moment?) { state.withLock { $0.leaseExpiry = end } }

    package var isCancelled: Bool { state.withLock { $0.isCancelled } }

    /// Whether this token has a leader lock expiry time, after which PostgreSQL must not run as a primary.
    package var hasLeaseDeadline: Bool { state.withLock { $0.leaseExpiry != nil } }

    /// Returns whether the lease that allows a primary to run has expired.
    package func isLeaseExpired(at now: Moment) -> Bool {
        state.withLock { state in state.leaseExpiry.map { $0 <= now } ?? false }
    }

    /// Returns the reason why the job must not continue, or nil if it may. If `asPrimary` is true, an expired lease is
    /// also a reason.
    package func reasonToAbort(at now: Moment, asPrimary: Bool = false) -> String? {
        if isCancelled { return "the task was cancelled" }
        return asPrimary && isLeaseExpired(at: now) ? "the leader lock was lost" : nil
    }
}

/// Runs a blocking file change with ``offPool(_:)``. Throws without running `body` if the current job has been
/// cancelled by the time a thread is available, which can take long if a disk has failed.
package func changeFileUnlessJobCancelled<Value: Sendable>(
    _ path: FilePath, _ body: @escaping @Sendable () throws(FileError) -> Value
) async throws(FileError) -> Value {
    let token = JobToken.current
    return try await offPool { () throws(FileError) -> Value in
        if token.isCancelled { throw FileError("modify", path, Errno(ECANCELED)) }
        return try body()
    }
}
