// The port through which the agent observes PostgreSQL.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// Reports the state of the local server and its data directory.
package protocol ServerMonitoring: Sendable {
    /// Signals that the server's state might have changed, for example because the postmaster has exited or a slot has
    /// been created.
    var changeEvents: AsyncStream<Void> { get }

    /// Returns the state of the data directory and the server. A replica that is not on `leaderTimeline` is queried twice.
    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation
    /// Checks whether an unresponsive primary is still alive, before the agent decides to kill it. The check normally
    /// returns well before `deadline`.
    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness
    /// Returns whether a small write to the data directory and to the WAL volume has just reached the disk.
    func isStorageWritable(by deadline: Moment) async -> Bool
    /// Returns whether the volumes of the data directory and of the WAL have room for a primary.
    func hasRoom(by deadline: Moment) async -> Bool
    /// Returns whether WAL has been waiting for an archiver that makes no progress. It does not wait, so call it periodically.
    func isArchiverStalled() -> Bool
    /// Returns the server's status for the REST API. The query uses a dedicated connection, so other work cannot delay it.
    func readStatusForRESTAPI(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerStatusQueryResult
    /// Tests whether a new client can write. Returns nil if the server is not a primary.
    func probeWrite(_ kind: WriteProbeKind, by deadline: Moment) async -> WriteReport?
    /// Runs the diagnostic checks of this node, and of the replication to `members`, within two seconds.
    func checkHealth(members: [MemberName], _ freshness: Freshness) async -> MemberHealth
    /// Compares the local WAL with that of the standby cluster's source. Returns nil except on a running standby leader.
    func checkSource() async -> SourceReport?
    /// Returns whether the PostgreSQL server of another member responds. An error message counts as a response.
    func isReachable(_ member: Member, by deadline: Moment) async -> Bool
    /// Returns whether the server of a leader that sends no heartbeats is known to be running. That includes a stalled
    /// server whose agent has exited, because nothing would stop its writes if it continued, and a server that has
    /// sent a replication message after `silentSince`.
    func isServerRunning(onLeader leader: Member, silentSince: Moment, by deadline: Moment) async -> Bool
    /// Returns the shutdown checkpoint, or nil until `pg_control` records a clean shutdown. PostgreSQL writes that record before
    /// the postmaster exits (HA-013, HA-320).
    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint?
    /// Returns the end of the last complete record in `pg_wal`, or nil if it cannot be read in time. It needs no connection.
    func endOfWAL(by deadline: Moment) async -> LSN?
    /// Reads the server's history file for `timeline`. Returns nil if the file cannot be read.
    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory?
}
