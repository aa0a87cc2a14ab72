// Events that operators are notified of, even if the cluster handles them automatically.

import PatroniClusterModel
import PatroniSupport

package struct OperatorNotification: Sendable, Hashable {
    package enum Event: String, Sendable, Hashable {
        case leaderChanged = "leader_changed"
        /// No member could replace the leader any more.
        case redundancyLost = "redundancy_lost"
        case redundancyRestored = "redundancy_restored"
        case memberCannotFollow = "member_cannot_follow"
        case memberFollowsAgain = "member_follows_again"
        /// Writes from new clients fail on the leader.
        case writesBlocked = "writes_blocked"
        case writesWorkAgain = "writes_work_again"
        /// A former leader had transactions that the cluster lacks. This is detected when it rejoins.
        case transactionsLost = "transactions_lost"
        /// A problem from the catalogue that has no event of its own.
        case problem
        case problemResolved = "problem_resolved"
    }

    package var event: Event
    /// The member that the notification is about.
    package var member: MemberName
    /// A one-sentence message without a full stop.
    package var text: String
    /// The events that led to this, one per line.
    package var details: [String] = []
    package var code: ProblemCode?

    package init(_ event: Event, _ member: MemberName, _ text: String, code: ProblemCode? = nil) {
        self.event = event
        self.member = member
        self.text = text
        self.code = code
    }

    package func json(scope: String, from sender: MemberName, at time: WallTime) -> JSONObject {
        var out: JSONObject = [
            // Chat services read only the `text` field.
            "text": .string("\(scope): \(text)"), "event": .string(event.rawValue), "cluster": .string(scope),
            "member": .string(member.text), "from": .string(sender.text), "at": .string(time.iso8601()),
            "why": .array(details.map(JSON.string)),
        ]
        out["code"] = code.map { .string($0.rawValue) }
        return out
    }
}
