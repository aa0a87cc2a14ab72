// The replicas that stream from this member's PostgreSQL.

/// One connected WAL receiver, as `pg_stat_replication` shows it (API-077).
package struct WalSender: Sendable, Hashable {
    package var pid: Int32
    package var user: String?
    package var applicationName: String
    /// The client's address, or nil for a Unix socket.
    package var clientAddress: String?
    package var state: String?
    package var syncState: String?
    package var syncPriority: Int
    package var written: LSN?
    package var flushed: LSN?
    package var replayed: LSN?

    package init(
        pid: Int32 = 0, user: String?, applicationName: String, clientAddress: String?, state: String?,
        syncState: String?, syncPriority: Int, written: LSN? = nil, flushed: LSN? = nil, replayed: LSN? = nil
    ) {
        self.pid = pid
        self.user = user
        self.applicationName = applicationName
        self.clientAddress = clientAddress
        self.state = state
        self.syncState = syncState
        self.syncPriority = syncPriority
        self.written = written
        self.flushed = flushed
        self.replayed = replayed
    }
}
