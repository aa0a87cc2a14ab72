// How the loop asks the other members.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The other members, asked directly and not through the store.
package protocol Peers: Sendable {
    func status(of members: [Member], by deadline: Moment) async -> [PeerStatus]
    func isAlive(_ member: Member, by deadline: Moment) async -> Bool
    /// Which of the members still hear the leader, by their own account.
    func whoHears(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName]
    /// A JSON page of a member's REST API, such as `why`; nil: no answer.
    func page(_ path: String, of member: Member, by deadline: Moment) async -> JSON?
    /// Sends a member the leader's heartbeat, with the version of `/sync` by which the leader relies on the others; nil: no
    /// answer.
    func heartbeat(
        of leader: MemberName, on version: KeyVersion?, to member: Member, by deadline: Moment
    ) async -> HeartbeatAnswer?
    /// Tells the members that this leader has stopped PostgreSQL and gives the leader key up.
    func sayFarewell(of leader: MemberName, to members: [Member], by deadline: Moment) async
    /// Tells the leader of Citus' coordinator what becomes of a worker's primary; false: no answer.
    func tell(_ notice: CitusNotice, to coordinator: Member, by deadline: Moment) async -> Bool
    /// Asks all members in `circle` (name → REST address) whether the primary may go on without the store, silent ones
    /// repeatedly; ends by the deadline with one reply for each.
    func failsafe(
        _ notice: FailsafeNotice, to circle: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply]
}

/// How one member's REST API answers another's heartbeat.
extension HeartbeatAnswer {
    /// The header that says for how many milliseconds the member promises not to take over.
    package static let promiseHeader = "promise"
    package static let sealedText = "Sealed"
}
