// The notification that a worker's primary sends to the coordinator with `POST /citus` (HA-332, API-182).

import PatroniSupport

/// Announces that a worker's primary is about to be demoted, is about to be promoted, or has been promoted.
package struct CitusWorkerNotification: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable {
        /// The coordinator has to pause client statements for this worker.
        case beforeDemote = "before_demote"
        /// Another server is about to become the primary.
        case beforePromote = "before_promote"
        /// The new primary accepts statements.
        case afterPromote = "after_promote"
    }

    package var kind: Kind
    package var group: Int
    package var leader: MemberName
    /// The maximum time that clients are paused while the coordinator waits for the next notification.
    package var clientPauseTimeout: Duration
    /// How long running statements can continue before they are terminated.
    package var runningStatementGracePeriod: Duration

    package init(
        _ kind: Kind, group: Int, leader: MemberName, clientPauseTimeout: Duration,
        runningStatementGracePeriod: Duration
    ) {
        self.kind = kind
        self.group = group
        self.leader = leader
        self.clientPauseTimeout = clientPauseTimeout
        self.runningStatementGracePeriod = runningStatementGracePeriod
    }

    /// Returns nil if the type, the group or the leader is missing.
    package init?(body: JSONObject) {
        guard let kind = body["type"]?.string.flatMap(Kind.init), let group = body["group"]?.int,
            let leader = body["leader"]?.string
        else { return nil }
        func seconds(_ key: String, _ fallback: Int64) -> Duration { .seconds(body[key]?.int ?? fallback) }
        self.init(
            kind, group: Int(clamping: group), leader: MemberName(leader), clientPauseTimeout: seconds("timeout", 30),
            runningStatementGracePeriod: seconds("cooldown", 10))
    }

    package var json: JSONObject {
        [
            "type": .string(kind.rawValue), "group": .int(Int64(group)), "leader": .string(leader.text),
            "timeout": .int(clientPauseTimeout.wholeSeconds),
            "cooldown": .int(runningStatementGracePeriod.wholeSeconds),
        ]
    }
}
