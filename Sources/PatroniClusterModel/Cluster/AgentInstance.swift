// Identifies one agent process. The member name is not enough, because a cloned host has the same name.

import PatroniSupport

/// One agent process, as published in its member key.
package struct AgentInstance: Sendable, Hashable, Codable {
    /// A random identifier that is unique to the process.
    package var id: String
    /// Identifies the host, its current boot and the data directory. A restarted agent has the same value as the
    /// previous agent process, but an agent on a cloned or rebooted host has a different value.
    package var hostBootAndDataDirectoryID: String
    /// A timestamp that orders agents with the same member name. The agent with the lowest value is the original and
    /// keeps the name. The value is initially the start time of the process.
    package var seniorityTimestamp: WallTime

    private enum CodingKeys: String, CodingKey {
        case id, hostBootAndDataDirectoryID = "origin", seniorityTimestamp = "since"
    }

    package init(id: String, hostBootAndDataDirectoryID: String, seniorityTimestamp: WallTime) {
        self.id = id
        self.hostBootAndDataDirectoryID = hostBootAndDataDirectoryID
        self.seniorityTimestamp = seniorityTimestamp
    }

    /// Whether this agent comes before `other`. The order is total, so two agents with the same member name agree on
    /// which of them is the original.
    package func precedes(_ other: AgentInstance) -> Bool {
        (seniorityTimestamp, id) < (other.seniorityTimestamp, other.id)
    }

    /// Adjusts this agent's timestamp so that it sorts after `earlier`, even if the clock of a cloned host is behind.
    /// If `earlier` is the previous agent process with the same host, boot and data directory, this agent sorts
    /// directly after it.
    package mutating func adjustTimestamp(toSortAfter earlier: AgentInstance) {
        let next = earlier.seniorityTimestamp + .microseconds(1)
        seniorityTimestamp =
            earlier.hostBootAndDataDirectoryID == hostBootAndDataDirectoryID ? next : max(seniorityTimestamp, next)
    }

    var json: JSON {
        [
            "id": .string(id), "origin": .string(hostBootAndDataDirectoryID),
            "since": .int(seniorityTimestamp.microseconds),
        ]
    }

    init?(json: JSON) {
        guard let id = json["id"]?.string, let origin = json["origin"]?.string, let since = json["since"]?.int,
            (0..<Int64.max / 2).contains(since)
        else { return nil }
        self.init(id: id, hostBootAndDataDirectoryID: origin, seniorityTimestamp: WallTime(microseconds: since))
    }
}
