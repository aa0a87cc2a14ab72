// Identifies one agent process. The member name is not enough, because a cloned host has the same name.

import PatroniSupport

/// One agent process, as published in its member key.
package struct AgentInstance: Sendable, Hashable, Codable {
    /// A random identifier that is unique to the process.
    package var id: String
    /// Identifies the host, its current boot and the data directory. The value stays the same if only the agent
    /// restarts. It differs on a cloned host and after a reboot.
    package var hostBootAndDataDirectoryID: String
    /// Decides which agent keeps a member name if two agents use the same name: the lower timestamp wins. The initial
    /// value is the start time of the process.
    package var seniorityTimestamp: WallTime

    private enum CodingKeys: String, CodingKey {
        case id, hostBootAndDataDirectoryID = "origin", seniorityTimestamp = "since"
    }

    package init(id: String, hostBootAndDataDirectoryID: String, seniorityTimestamp: WallTime) {
        self.id = id
        self.hostBootAndDataDirectoryID = hostBootAndDataDirectoryID
        self.seniorityTimestamp = seniorityTimestamp
    }

    /// Whether this agent takes precedence over `other` in a conflict about a member name. Ties are broken by ID, so
    /// both agents reach the same result.
    package func precedes(_ other: AgentInstance) -> Bool {
        (seniorityTimestamp, id) < (other.seniorityTimestamp, other.id)
    }

    /// Adjusts this agent's timestamp so that it sorts after `earlier`, even if this host's clock is behind. After an
    /// agent restart on the same host, boot and data directory, the timestamp is set one microsecond after `earlier`,
    /// so that the restarted agent keeps its precedence.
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
