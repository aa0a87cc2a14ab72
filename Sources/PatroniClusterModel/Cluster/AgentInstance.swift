// Identifies one agent process. The member name is not enough, because a cloned host has the same name.

import PatroniSupport

/// One agent process, as published in its member key.
package struct AgentInstance: Sendable, Hashable, Codable {
    /// A random identifier that is unique to the process.
    package var id: String
    /// Identifies the host, its current boot and the data directory. The value stays the same if only the agent
    /// restarts. It differs on a cloned host and after a reboot.
    package var hostBootAndDataDirectoryID: String
    /// Identifies the host's current boot and the data directory's place on its file system. The value also stays the same
    /// if the host is renamed or a container is re-created. Older builds do not publish it.
    package var bootAndStorageID: String?
    /// Decides which agent keeps a member name if two agents use the same name: the lower timestamp wins. The initial
    /// value is the start time of the process.
    package var seniorityTimestamp: WallTime

    private enum CodingKeys: String, CodingKey {
        case id, hostBootAndDataDirectoryID = "origin", seniorityTimestamp = "since", bootAndStorageID = "storage"
    }

    package init(id: String, hostBootAndDataDirectoryID: String, seniorityTimestamp: WallTime) {
        self.id = id
        self.hostBootAndDataDirectoryID = hostBootAndDataDirectoryID
        self.seniorityTimestamp = seniorityTimestamp
    }

    /// Whether both agents have managed the same data directory since the host last booted.
    package func sharesDataDirectory(with other: AgentInstance) -> Bool {
        hostBootAndDataDirectoryID == other.hostBootAndDataDirectoryID
            || bootAndStorageID != nil && bootAndStorageID == other.bootAndStorageID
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
            sharesDataDirectory(with: earlier) ? next : max(seniorityTimestamp, next)
    }

    var json: JSON {
        var object: JSONObject = [
            "id": .string(id), "origin": .string(hostBootAndDataDirectoryID),
            "since": .int(seniorityTimestamp.microseconds),
        ]
        object["storage"] = bootAndStorageID.map(JSON.string)
        return .object(object)
    }

    init?(json: JSON) {
        guard let id = json["id"]?.string, let origin = json["origin"]?.string, let since = json["since"]?.int,
            (0..<Int64.max / 2).contains(since)
        else { return nil }
        self.init(id: id, hostBootAndDataDirectoryID: origin, seniorityTimestamp: WallTime(microseconds: since))
        bootAndStorageID = json["storage"]?.string
    }
}
