// The `failover` key: an operator's request to change the leader.

import PatroniSupport

/// An operator's request to change the leader. It is a switchover if `leader` is set, and a manual failover otherwise
/// (HA-106).
package struct FailoverRequest: Sendable, Hashable, Codable {
    package var leader: MemberName?
    package var candidate: MemberName?
    package var scheduledAt: ScheduledTime?
    /// The site to switch over to. It is nil if the request has a candidate (NEXT-014).
    package private(set) var site: Site?
    /// The version of the key, or nil if this process has just written it.
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case leader, candidate, scheduledAt, site, version }

    package init(
        leader: MemberName?, candidate: MemberName?, scheduledAt: ScheduledTime? = nil, site: Site? = nil,
        version: KeyVersion? = nil
    ) {
        self.leader = leader
        self.candidate = candidate
        self.scheduledAt = scheduledAt
        self.site = candidate == nil ? site : nil
        self.version = version
    }

    package var isSwitchover: Bool { leader != nil }
    /// Whether an operator has chosen the member, and has accepted the loss of data (HA-111).
    package func isManualFailover(to name: MemberName) -> Bool { !isSwitchover && candidate == name }
    /// Whether `member` is in the requested site, or the request has no site.
    package func acceptsSite(of member: Member) -> Bool { site == nil || site == member.site }

    /// The name of the operation, as used at the start of log lines.
    package var operationName: String { isSwitchover ? "switchover" : "manual failover" }

    package var json: JSONObject {
        var out = JSONObject()
        out["leader"] = leader.map { .string($0.text) }
        out["member"] = candidate.map { .string($0.text) }
        out["scheduled_at"] = scheduledAt.map { .string($0.iso8601Text) }
        out["site"] = site.map { .string($0.text) }
        return out
    }

    /// Returns nil if the key is empty, cleared (`{}`) or malformed. The legacy format `from:to` is accepted (DCS-037).
    package init?(stored text: String, version: KeyVersion?) {
        self.init(leader: nil, candidate: nil, version: version)
        if let parsed = try? JSON.parse(text), let object = parsed.object {
            leader = object["leader"]?.string.flatMap(Self.name)
            candidate = (object["member"] ?? object["candidate"])?.string.flatMap(Self.name)
            if candidate == nil { site = Site(named: object["site"]?.string) }
            if let schedule = object["scheduled_at"], !schedule.isFalsy {
                // Reject the request if its scheduled time is invalid. Ignoring the time would start the operation
                // immediately.
                guard let time = schedule.string.flatMap({ ScheduledTime($0) }) else { return nil }
                scheduledAt = time
            }
        } else {
            let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            leader = parts.first.map(String.init).flatMap(Self.name)
            candidate = parts.count > 1 ? Self.name(String(parts[1])) : nil
        }
        // A site alone is not a request. On Kubernetes, an older member that cancels a switchover leaves it behind
        // (NEXT-048).
        if leader == nil, candidate == nil { return nil }
    }

    private static func name(_ text: String) -> MemberName? {
        let trimmed = text.drop { $0 == " " }
        return trimmed.isEmpty ? nil : MemberName(String(trimmed))
    }
}
