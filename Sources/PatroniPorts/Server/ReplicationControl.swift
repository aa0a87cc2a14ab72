// The port through which the agent controls streaming replication on a replica.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Controls which upstream the local replica streams from.
package protocol ReplicationControl: Sendable {
    /// Compares the recovery settings of the running replica with those required to follow `upstream`.
    func compareRecoverySettings(with upstream: Upstream, by deadline: Moment) async -> RecoverySettingsStatus
    /// Returns the server that the configuration file names as the upstream. Only the address of a member is reliable.
    func configuredUpstream() async throws(JobFailure) -> Upstream
    /// Points the replica at `upstream`, by a restart if `restart` is true and otherwise by a reload.
    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure)
    /// Resumes WAL replay that PostgreSQL has paused because its settings are lower than the primary's (HA-137).
    func resumeReplay(by deadline: Moment) async
    /// Terminates the sessions with which WAL replay is in conflict, if any.
    func terminateSessionsBlockingReplay(by deadline: Moment) async
    /// Makes a replica that is waiting to reconnect to its upstream retry immediately.
    func reconnectWALReceiverNow() async
    /// Terminates the WAL receiver, which PostgreSQL then starts again. Returns false if none was running.
    func restartWALReceiver() async -> Bool
    /// Connects to `upstream` to determine why the replica receives no WAL. Returns nil if streaming is possible or the cause is
    /// unknown.
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure?
    /// Stops the WAL receiver. After this method returns, the replica neither receives nor acknowledges WAL until it is given a
    /// new upstream.
    func stopWALReceiver(by deadline: Moment) async throws(JobFailure)
    /// Returns whether PostgreSQL is known to accept its configuration files in a reload.
    func canReload(by deadline: Moment) async -> Bool
    /// Loads the local primary's cached blocks on the replicas, as far as the deadline allows.
    func prewarm(_ replicas: [Member], by deadline: Moment) async
}

/// The server that a replica streams from.
package enum Upstream: Sendable, Equatable {
    case nobody
    case member(Member)
    case remote(StandbyClusterSource)

    package init(member: Member?) { self = member.map(Upstream.member) ?? .nobody }
    package var member: Member? { if case .member(let member) = self { member } else { nil } }
}
