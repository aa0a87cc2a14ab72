// Events that an operator should hear of, even if the cluster handles them itself.

import PatroniClusterModel
import PatroniSupport

package struct Notice: Sendable, Hashable {
    package enum Event: String, Sendable, Hashable {
        case leaderChanged = "leader_changed"
        /// No member could replace the leader any more.
        case redundancyLost = "redundancy_lost"
        case redundancyRestored = "redundancy_restored"
        case memberCannotFollow = "member_cannot_follow"
        case memberFollowsAgain = "member_follows_again"
        /// A new client's write does not get through on the leader.
        case writesBlocked = "writes_blocked"
        case writesWorkAgain = "writes_work_again"
        /// A former leader had transactions that the cluster lacks. Known when it comes back.
        case transactionsLost = "transactions_lost"
    }

    package var event: Event
    /// The member that the notice is about.
    package var member: MemberName
    /// One sentence without its full stop.
    package var text: String
    /// How it came to this, line by line.
    package var why: [String] = []

    package init(_ event: Event, _ member: MemberName, _ text: String) {
        self.event = event
        self.member = member
        self.text = text
    }

    package func json(scope: String, from sender: MemberName, at time: WallTime) -> JSONObject {
        [
            // The only field that chat programs know.
            "text": .string("\(scope): \(text)"), "event": .string(event.rawValue), "cluster": .string(scope),
            "member": .string(member.text), "from": .string(sender.text), "at": .string(time.iso8601()),
            "why": .array(why.map(JSON.string)),
        ]
    }
}
