// The protocols through which the PostgreSQL components call higher-level modules, such as those for lost WAL and major
// upgrades.

import PatroniClusterModel
import PatroniPorts

/// Records the transactions that a member lost in a failover. The PostgreSQL components call it when they check for
/// divergence, rewind, start or promote the server.
@PostgresActor
package protocol LostWALRecording: Sendable {
    /// Saves a copy of the stopped server's WAL that is missing from the leader's history. `name` is the leader's name
    /// in log messages. Returns why only an operator is allowed to discard the server's data, or nil.
    func preserveLostWAL(comparedWith leader: ServerAddress, called name: String) async -> String?
    /// Called before every start, while `pg_control` still describes the server's previous role.
    func serverWillStart(_ server: LocalServer, asReplica: Bool) async
    /// Called when a promotion has completed.
    func serverWasPromoted()
}

/// The part of a major upgrade's state that the HA loop needs when it observes the local server.
@PostgresActor
package protocol UpgradeStateReporting: Sendable {
    /// The system identifier of the upgraded cluster, if that cluster is complete but has not replaced the data
    /// directory yet.
    var stagedClusterIdentifier: SystemIdentifier? { get }
    /// The reason why a major upgrade currently makes the data directory unusable, or nil if it is usable.
    var dataDirectoryObstacle: String? { get }
    /// Whether a copy of the pre-upgrade data directory still has to be deleted.
    var hasOldClusterCopyToDelete: Bool { get }
}

/// Uses the backup repository for a replica. The methods have no effect if backups are not set up.
@PostgresActor
package protocol ReplicaRebuilding: Sendable {
    /// Fills an empty or incomplete data directory from a backup. Returns false if another method has to be used.
    func restoreBackup(for server: LocalServer, _ plan: ClonePlan) async throws(JobFailure) -> Bool
    /// Returns why ``restoreBackup(for:_:)`` would not begin a restore, or nil. It does not change the data.
    func restoreObstacle(for server: LocalServer, _ plan: ClonePlan) async -> String?
    /// Fetches WAL in the background if the replica needs WAL that its upstream server has removed.
    func fetchMissingWALIfNeeded(for status: ServerStatus)
    /// Reports removed WAL as recoverable, unless the repository has failed to supply it. Returns nil if that WAL
    /// has been fetched and only waits for its replay.
    func reinterpret(_ obstacle: StreamingFailure) -> StreamingFailure?
}
