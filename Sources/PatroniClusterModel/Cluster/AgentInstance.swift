// The identity of one agent process. A member name is not one: a cloned host has the same name.

import PatroniSupport

/// One agent process, as published in its member key.
package struct AgentInstance: Sendable, Hashable, Codable {
    /// Random, and different for every process.
    package var id: String
    /// Equal for the agents that run on one data directory during one boot of one host. A restarted agent has the origin of
    /// its predecessor. A clone, or a rebooted host, has another one.
    package var origin: String
    /// Orders the agents of one name: the lowest value belongs to the original. It starts as the process's start time.
    package var since: WallTime

    private enum CodingKeys: String, CodingKey { case id, origin, since }

    package init(id: String, origin: String, since: WallTime) {
        self.id = id
        self.origin = origin
        self.since = since
    }

    /// A total order, so that two agents agree on which of them is the original.
    package func precedes(_ other: AgentInstance) -> Bool { (since, id) < (other.since, other.id) }

    /// Takes a place directly after a predecessor of the same origin, and some place after any other agent. The order is
    /// therefore right even if the clock of a clone is behind.
    package mutating func follow(_ earlier: AgentInstance) {
        let next = earlier.since + .microseconds(1)
        since = earlier.origin == origin ? next : max(since, next)
    }

    var json: JSON { ["id": .string(id), "origin": .string(origin), "since": .int(since.microseconds)] }

    init?(json: JSON) {
        guard let id = json["id"]?.string, let origin = json["origin"]?.string, let since = json["since"]?.int,
            (0..<Int64.max / 2).contains(since)
        else { return nil }
        self.init(id: id, origin: origin, since: WallTime(microseconds: since))
    }
}
