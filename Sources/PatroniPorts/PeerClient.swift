// The interface through which the HA loop contacts the other members.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Sends requests directly to the other members, without using the DCS.
package protocol PeerClient: Sendable {
    func status(of members: [Member], by deadline: Moment) async -> [PeerStatus]
    func isAlive(_ member: Member, by deadline: Moment) async -> Bool
    /// Returns the members that report that they can still reach the leader.
    func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName]
    /// Returns nil if the member does not respond, or runs Patroni or version 1.0.0.
    func probe(_ probe: MemberProbe, on member: Member, by deadline: Moment) async -> MemberProbe.Result?
    /// Fetches a JSON endpoint, such as `why`, from a member's REST API. Returns nil if there is no response.
    func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON?
    /// Sends the leader's heartbeat to a member. Returns nil if there is no response.
    func send(_ heartbeat: HeartbeatMessage, to member: Member, by deadline: Moment) async -> HeartbeatResponse?
    /// Notifies the members that this leader has stopped PostgreSQL and is releasing the leader lock.
    func announceStepDown(of leader: MemberName, leaseID: String, to members: [Member], by deadline: Moment) async
    /// Notifies the Citus coordinator's leader of a change to a worker's primary. Returns false if there is no
    /// response.
    func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool
    /// Requests consent from all `peers` (name to REST API address) for the primary to continue without the DCS,
    /// retrying unreachable ones. Returns one reply per member by the deadline.
    func requestFailsafeConsent(
        _ notice: FailsafeRequest, to peers: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply]
}

/// The HTTP encoding of a heartbeat response.
extension HeartbeatResponse {
    /// The header with the number of milliseconds for which the member promises not to take over.
    package static let promiseDurationHeaderName = "promise"
    package static let sealedResponseBody = "Sealed"
}
