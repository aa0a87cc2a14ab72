// A cluster member as stored in the DCS under `members/<name>`.

import PatroniSupport

/// What a member publishes about itself (DCS-012 to DCS-029).
package struct Member: Sendable, Hashable, Codable {
    package var name: MemberName
    /// The PostgreSQL address, in the form `postgres://host:port/database`.
    package var connectionURL: String?
    /// The REST API address, in the form `http(s)://host:port/patroni`.
    package var apiURL: String?
    /// The published state, or nil if it is not recognized.
    package var state: MemberState?
    package var role: MemberRole?
    /// Patroni's version, as text.
    package var patroniVersion: String?
    package var site: Site?
    package var proxyURL: String?
    /// The leader has been promoted but has not written a checkpoint yet, so pg_rewind must wait (DCS-018).
    package var awaitsCheckpointAfterPromotion = false
    package var tags = Tags()
    package var pendingRestart = false
    package var pendingRestartReason: JSONObject?
    /// The write LSN of a primary, or the larger of the received and replayed LSN of a replica.
    package var position: LSN?
    package var replayedPosition: LSN?
    package var receivedPosition: LSN?
    /// Either `streaming` or `in archive recovery`.
    package var replicationState: String?
    package var timeline: Timeline?
    package var scheduledRestart: JSONObject?
    /// Whether this member has seen that the cluster is in maintenance mode.
    package var isPaused = false
    /// The mechanisms that fence this member's PostgreSQL if the lease expires while the agent is hung or dead. Patroni
    /// does not publish this field.
    package var fencingMechanisms: String?
    /// The member's sealed failover status, or nil if it does not support sealed failover.
    package var sealedFailoverStatus: SealedFailoverStatus?
    /// The agent process that published this key; nil for Patroni and older builds.
    package var instance: AgentInstance?
    /// A second agent process that uses the same member name. The second process writes this field to report the name
    /// conflict.
    package var conflictingInstance: AgentInstance?
    /// The agent's ``MajorUpgrade/protocolVersion``; nil for Patroni and older builds.
    package var upgradeProtocolVersion: Int?
    package var rebuild: RebuildProgress?
    /// The permanent logical slots that have existed, but that this primary does not list in `/status` because no replica
    /// can copy them: invalidated, lost and failover slots. Nil if there are none.
    package var slotsWithoutPosition: [String]?
    /// True on a standby leader whose WAL has diverged from its source, and otherwise nil.
    package var hasDivergedFromSource: Bool?
    /// True if the member publishes the tag `nosync` only because it is about to stop PostgreSQL, and otherwise nil.
    package var hasOptedOutOfSync: Bool?
    /// Nil unless the DCS is Kubernetes. The member does not publish this field.
    package var pod: MemberPod?

    private enum CodingKeys: String, CodingKey {
        case name, connectionURL, apiURL, state, role, patroniVersion = "version", proxyURL,
            awaitsCheckpointAfterPromotion = "awaitsCheckpoint", tags, pendingRestart
        case pendingRestartReason, position, replayedPosition, receivedPosition, replicationState, timeline
        case site, scheduledRestart, isPaused, fencingMechanisms = "guards", sealedFailoverStatus = "sealing", instance,
            conflictingInstance =
            "contender", upgradeProtocolVersion = "upgradeProtocol"
        case rebuild, slotsWithoutPosition = "invalidatedSlots", pod, hasDivergedFromSource, hasOptedOutOfSync
    }

    package init(name: MemberName) { self.name = name }

    package var isRunning: Bool { state == .running }
    package var isEligibleForPromotion: Bool { tags.isEligibleForPromotion }
    package var endpoint: Endpoint? { connectionURL.flatMap(Endpoint.init(connectionURL:)) }
}

/// Where a PostgreSQL server listens.
package struct Endpoint: Sendable, Hashable, Codable, CustomStringConvertible {
    package var host: String
    package var port: Int
    package var database: String?

    private enum CodingKeys: String, CodingKey { case host, port, database }

    package init(host: String, port: Int, database: String? = nil) {
        self.host = host
        self.port = port
        self.database = database
    }

    /// Reads `postgres://[user[:password]@]host[:port][/database][?…]`; the port defaults to 5432 (DCS-031).
    package init?(connectionURL: String) { self.init(url: connectionURL, defaultPort: 5432) }

    package init?(url: String, defaultPort: Int) {
        guard let scheme = url.firstRange(of: "://") else { return nil }
        var rest = url[scheme.upperBound...]
        if let query = rest.firstIndex(of: "?") { rest = rest[..<query] }
        if let slash = rest.firstIndex(of: "/") {
            let name = rest[rest.index(after: slash)...]
            database = name.isEmpty ? nil : String(name)
            rest = rest[..<slash]
        }
        if let at = rest.lastIndex(of: "@") { rest = rest[rest.index(after: at)...] }
        guard let split = Self.splitHostAndPort(String(rest), defaultPort: defaultPort) else { return nil }
        (host, port) = split
    }

    /// Splits `host[:port]` at the last colon and removes the brackets around an IPv6 address (CFG-043).
    package static func splitHostAndPort(_ text: String, defaultPort: Int) -> (host: String, port: Int)? {
        var host = Substring(text)
        var port = defaultPort
        if let colon = text.lastIndex(of: ":"), !text[colon...].contains("]"),
            text[..<colon].hasSuffix("]") || !text[..<colon].contains(":")
        {
            guard let value = Int(text[text.index(after: colon)...]), (1...65535).contains(value) else { return nil }
            host = text[..<colon]
            port = value
        }
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        return host.isEmpty ? nil : (String(host), port)
    }

    package var description: String { (host.contains(":") ? "[\(host)]" : host) + ":\(port)" }
}
