// The port through which the agent starts, stops, promotes and suspends PostgreSQL.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Controls the processes of the local server.
package protocol PostmasterControl: Sendable {
    /// Starts the server and waits until it accepts connections. If `timeout` passes first, the server continues to start and the
    /// method returns normally.
    func start(_ start: StartupRole, timeout: Duration) async throws(JobFailure)
    /// Stops the server and waits for it to exit. Stopping a stopped server succeeds.
    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure)
    /// Performs a fast shutdown that terminates no WAL sender of these members, and waits for the server to exit. Other
    /// replication clients are disconnected only if they make no progress. Use it if the receivers cannot get the
    /// remaining WAL from this server later. PostgreSQL ends a dead connection after `wal_sender_timeout`.
    ///
    /// If `requestDeadline` is set, `before_stop` and the other preparations end before that time.
    func stopKeepingWALSenders(of members: [MemberName], requestBy requestDeadline: Moment?) async throws(JobFailure)
    /// Lets the current or next fast shutdown end before PostgreSQL has archived all WAL. Call it only if no promotion
    /// depends on the archive.
    func limitArchiver(skipping limit: StopSupervision.ArchiverLimit)
    /// Returns whether the server has stopped, or is in a fast shutdown with no process left that could commit. Such a
    /// server is allowed to outlive the lease. Call it only if the server is meant to stop.
    func isFenced() async -> Bool
    /// Returns whether the postmaster has received a shutdown request in any mode, and is still running.
    func isShuttingDown() async -> Bool
    /// Returns whether a primary has begun its shutdown, and has not reached the shutdown checkpoint.
    /// A WAL sender that might run SQL counts as a session, unless `ignoringWALSenders` is true.
    func isShutdownWaitingForSessions(ignoringWALSenders: Bool) async -> Bool
    /// Returns when the running server has exited.
    func waitForExit() async
    /// Suspends the processes of a fast shutdown that could still commit. The WAL senders keep running, and the shutdown
    /// waits without a limit. Returns false if the shutdown has not begun.
    func suspendSessions() async -> Bool
    /// Undoes ``suspendSessions()``, even if the previous agent process has called it.
    func resumeSessions() async
    /// Like ``stopKeepingWALSenders(of:requestBy:)``, and also keeps the evidence of what the logical consumers have confirmed. A
    /// major upgrade migrates a slot only if its consumer has every change.
    func stopForUpgrade(keepingWALSendersOf members: [MemberName]) async throws(JobFailure)
    /// During ``stopKeepingWALSenders(of:requestBy:)``, terminates the physical WAL senders of these members. A sender that has sent
    /// WAL since the previous call is spared.
    func terminateWALSenders(of members: [MemberName]) async
    /// Runs `CHECKPOINT` and waits for it to complete.
    func checkpoint(by deadline: Moment) async throws(JobFailure)
    /// Promotes the server and returns when it accepts writes. The server begins the claimed timeline, or a later one if the
    /// archive already contains the claimed timeline.
    ///
    /// `onSignalled` runs once the postmaster has received the request. From then on the promotion cannot be cancelled: the
    /// server either becomes a primary or is stopped.
    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure)

    /// Suspends all server processes, so that PostgreSQL neither accepts nor acknowledges anything.
    ///
    /// `onSignalled` runs as soon as that holds. The call then waits for the processes to stop, which a slow disk can delay.
    func suspend(onSignalled: @Sendable () async -> Void) async
    /// Resumes the suspended server and returns true. Returns false without resuming if `end` has passed, because this
    /// member might have lost the leader lock by then.
    func resume(before end: Moment?) async -> Bool
    /// Returns whether a process of the suspended server is running, which means that another program has sent it SIGCONT.
    func hasRunningProcesses() async -> Bool
}

/// The role in which the server starts.
package enum StartupRole: Sendable {
    case primary
    case standby(Upstream)
}
