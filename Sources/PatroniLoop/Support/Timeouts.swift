// The PostgreSQL timeouts that several components share.

/// Work that grows with the data has no fixed timeout. A base backup, a rewind, a recovery, pg_upgrade and the work on a
/// logical slot run until they end or are cancelled. So do a shutdown and a promotion. Archiving, a backup and a restore time
/// out only if they make no progress. The other constants, here and in other modules, are of these kinds:
///
/// | Constant | Why it suits a large database |
/// |---|---|
/// | Status queries, control file reads and logins, 1 to 60 s | The work has a fixed size. |
/// | One WAL file to or from the archive, 20 to 600 s | The timeout restarts for each file. |
/// | Checkpoint after a promotion or before a rewind, 600 s | PostgreSQL continues it, and the agent retries. |
/// | Checkpoint before a shutdown, 1 h | The shutdown completes it. |
/// | Shutdown before a rewind, 60 s | PostgreSQL continues it, and the agent retries the rewind. |
/// | Comparison of timelines, 10 s | It is repeated. |
/// | Analysis of diverged WAL, 60 s | It delays the rejoin. The WAL is kept, and the report is marked as incomplete. |
/// | Rehearsal of a major upgrade, 1 h to 6 h | It copies only the schema, and predicts the downtime. |
/// | Listing of the WAL archive, 1 h | It reads only names. |
/// | Statements in single-user mode, 1 h | They change only roles, after a clean shutdown. |
/// | Responses to `patronictl`, 10 min to 1 h | Only the command stops waiting. The agent continues. |
/// | `pg_ctl_timeout`, `primary_start_timeout`, `primary_stop_timeout`, `restart --timeout` | The operator sets them. |
enum Timeouts {
    /// The timeout of a short query. A hung server must not delay the renewal of the leader lock.
    static let query: Duration = .seconds(2)
    /// The additional wait for a query that overruns its deadline, for example on a failed disk.
    static let queryOverrunGrace: Duration = .milliseconds(500)
    /// The timeout of an immediate shutdown, after which PostgreSQL is killed with SIGKILL. Neither an immediate
    /// shutdown nor SIGKILL writes a checkpoint.
    static let immediateStop: Duration = .seconds(3)
    /// The timeout of an immediate shutdown of a primary that has already failed to respond for several seconds.
    static let hungServerStop: Duration = .seconds(1)
    /// The work that precedes a shutdown ends this long before the lease expires.
    static let stopMarginBeforeLeaseExpiry: Duration = .seconds(3)
    /// A server that can still commit is stopped in immediate mode this long before the lease expires, and is killed one
    /// second later.
    static let fencingMarginBeforeLeaseExpiry: Duration = .seconds(2)
}
