// The protocols through which the PostgreSQL components call higher-level modules, such as those for lost WAL and major
// upgrades.

import PatroniClusterModel

/// Receives the events that determine which transactions a member has lost.
@PostgresActor
package protocol LostWALRecording: Sendable {
    /// Records and copies the WAL that the stopped server has and `leader` lacks. Log messages refer to the leader as `name`.
    func preserveLostWAL(comparedWith leader: ServerAddress, called name: String) async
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
    /// Why neither the old nor the new data directory can be used, or nil if the data directory is usable.
    var dataDirectoryObstacle: String? { get }
    /// Whether a copy of the old cluster has yet to be deleted.
    var hasOldClusterCopyToDelete: Bool { get }
}
