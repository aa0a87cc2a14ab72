// What a worker's primary tells the coordinator: `POST /citus` (HA-332, API-182).

import PatroniSupport

/// The worker's primary is about to go, to come, or is there.
package struct CitusNotice: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable {
        /// From now on clients' statements shall wait.
        case beforeDemote = "before_demote"
        /// Another server becomes the primary.
        case beforePromote = "before_promote"
        /// The new primary takes statements.
        case afterPromote = "after_promote"
    }

    package var kind: Kind
    package var group: Int
    package var leader: MemberName
    /// How long clients may be kept waiting for the next notice.
    package var patience: Duration
    /// How long statements under way may go on before they are ended.
    package var cooldown: Duration

    package init(_ kind: Kind, group: Int, leader: MemberName, patience: Duration, cooldown: Duration) {
        self.kind = kind
        self.group = group
        self.leader = leader
        self.patience = patience
        self.cooldown = cooldown
    }

    /// Nil when the kind, the group or the leader is missing.
    package init?(body: JSONObject) {
        guard let kind = body["type"]?.string.flatMap(Kind.init), let group = body["group"]?.int,
            let leader = body["leader"]?.string
        else { return nil }
        func seconds(_ key: String, _ fallback: Int64) -> Duration { .seconds(body[key]?.int ?? fallback) }
        self.init(
            kind, group: Int(clamping: group), leader: MemberName(leader), patience: seconds("timeout", 30),
            cooldown: seconds("cooldown", 10))
    }

    package var json: JSONObject {
        [
            "type": .string(kind.rawValue), "group": .int(Int64(group)), "leader": .string(leader.text),
            "timeout": .int(patience.wholeSeconds), "cooldown": .int(cooldown.wholeSeconds),
        ]
    }
}
