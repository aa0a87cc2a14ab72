// An operator's wish to move the leadership: `failover`.

import PatroniSupport

/// With `leader` it is a switchover, without it a manual failover (HA-106).
package struct FailoverRequest: Sendable, Hashable, Codable {
    package var leader: MemberName?
    package var candidate: MemberName?
    package var scheduledAt: ScheduledTime?
    /// Nil when this process has just written the key.
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case leader, candidate, scheduledAt, version }

    package init(
        leader: MemberName?, candidate: MemberName?, scheduledAt: ScheduledTime? = nil, version: KeyVersion? = nil
    ) {
        self.leader = leader
        self.candidate = candidate
        self.scheduledAt = scheduledAt
        self.version = version
    }

    package var isSwitchover: Bool { leader != nil }
    /// As operators call it, at the beginning of log lines.
    package var word: String { isSwitchover ? "switchover" : "manual failover" }

    package var json: JSONObject {
        var out = JSONObject()
        out["leader"] = leader.map { .string($0.text) }
        out["member"] = candidate.map { .string($0.text) }
        out["scheduled_at"] = scheduledAt.map { .string($0.iso) }
        return out
    }

    /// Nil for an empty, cleared (`{}`) or unreadable key; `from:to` of old versions is understood (DCS-037).
    package init?(stored text: String, version: KeyVersion?) {
        self.init(leader: nil, candidate: nil, version: version)
        if let parsed = try? JSON.parse(text), let object = parsed.object {
            leader = object["leader"]?.string.flatMap(Self.name)
            candidate = (object["member"] ?? object["candidate"])?.string.flatMap(Self.name)
            if let schedule = object["scheduled_at"], !schedule.isFalsy {
                // A time that can't be read must not be taken for "now".
                guard let time = schedule.string.flatMap({ ScheduledTime($0) }) else { return nil }
                scheduledAt = time
            }
        } else {
            let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            leader = parts.first.map(String.init).flatMap(Self.name)
            candidate = parts.count > 1 ? Self.name(String(parts[1])) : nil
        }
        if leader == nil, candidate == nil { return nil }
    }

    private static func name(_ text: String) -> MemberName? {
        let trimmed = text.drop { $0 == " " }
        return trimmed.isEmpty ? nil : MemberName(String(trimmed))
    }
}
