// Identifies one agent process. The member name is not enough, because a cloned host has the same name.

import PatroniSupport

/// One agent process, as published in its member key.
package struct AgentInstance: Sendable, Hashable, Codable {
    /// A random identifier that is unique to the process.
    package var id: String
    /// Identifies the host, its current boot and the data directory. A restarted agent has the same origin as its
    /// predecessor, but a cloned or rebooted host has a different one.
    package var origin: String
    /// Orders the agents that share a name, and the lowest value belongs to the original. It is initially the start
    /// time of the process.
    package var orderingTime: WallTime

    private enum CodingKeys: String, CodingKey { case id, origin, orderingTime = "since" }

    package init(id: String, origin: String, orderingTime: WallTime) {
        self.id = id
        self.origin = origin
        self.orderingTime = orderingTime
    }

    /// A total order, so that two agents agree on which of them is the original.
    package func precedes(_ other: AgentInstance) -> Bool { (orderingTime, id) < (other.orderingTime, other.id) }

    /// Orders this agent directly after a predecessor with the same origin, and anywhere after any other agent. The
    /// order is therefore correct even if a clone's clock is behind.
    package mutating func order(after earlier: AgentInstance) {
        let next = earlier.orderingTime + .microseconds(1)
        orderingTime = earlier.origin == origin ? next : max(orderingTime, next)
    }

    var json: JSON { ["id": .string(id), "origin": .string(origin), "since": .int(orderingTime.microseconds)] }

    init?(json: JSON) {
        guard let id = json["id"]?.string, let origin = json["origin"]?.string, let since = json["since"]?.int,
            (0..<Int64.max / 2).contains(since)
        else { return nil }
        self.init(id: id, origin: origin, orderingTime: WallTime(microseconds: since))
    }
}
