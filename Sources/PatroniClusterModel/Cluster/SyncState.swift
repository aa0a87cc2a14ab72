// The `sync` key, which lists the members that have every acknowledged commit.

import PatroniSupport

/// The leader's published set of synchronous standbys (DCS-038).
package struct SyncState: Sendable, Hashable, Codable {
    package var leader: MemberName?
    package var quorum: Int
    package var standbys: [MemberName]
    /// The value of `synchronous_cross_site` when the key was written, or nil for `any`. Patroni reads it (NEXT-038).
    package var crossSiteMode: CrossSiteMode?
    package var fallback: SyncFallback?
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case leader, quorum, standbys, crossSiteMode, fallback, version }

    package static let none = SyncState(leader: nil, quorum: 0, standbys: [], version: nil)

    package init(leader: MemberName?, quorum: Int = 0, standbys: [MemberName], version: KeyVersion? = nil) {
        self.leader = leader
        self.quorum = quorum
        self.standbys = standbys
        self.version = version
    }

    package var isEmpty: Bool { leader == nil }
    /// The leader and the standbys.
    package var members: [MemberName] { [leader].compactMap(\.self) + standbys }

    /// Whether the member is the leader or one of the synchronous standbys. Names are compared case-insensitively
    /// (DCS-039).
    package func contains(_ name: MemberName) -> Bool { leader?.matches(name) == true || hasStandby(name) }
    package func hasStandby(_ name: MemberName) -> Bool { standbys.contains { $0.matches(name) } }

    /// Whether any `count` of the standbys include one that has every acknowledged commit.
    package func isElectionPossible(withVoters count: Int) -> Bool { count > quorum }

    package var json: JSONObject {
        var out: JSONObject = [
            "leader": leader.map { .string($0.text) } ?? .null,
            "quorum": .int(Int64(quorum)),
            "sync_standby": standbys.isEmpty
                ? .null : .string(standbys.map(\.text).sorted().joined(separator: ",")),
        ]
        out["cross_site_mode"] = crossSiteMode.map { .string($0.rawValue) }
        out["fallback"] = fallback.map { .string($0.storedText) }
        return out
    }

    /// Parses the key. Missing or malformed text produces the empty state.
    package init(stored text: String?, version: KeyVersion?) {
        self = .none
        self.version = version
        guard let text, let parsed = try? JSON.parse(text), let name = parsed["leader"]?.string, !name.isEmpty else {
            return
        }
        leader = MemberName(name)
        crossSiteMode = parsed["cross_site_mode"]?.string.flatMap(CrossSiteMode.init)?.unlessDefault
        let number = parsed["quorum"]
        // Clamp the quorum to 32 bits, so that arithmetic on it in the rules cannot overflow.
        quorum = Int(Int32(clamping: number?.int ?? number?.string.flatMap { Int64($0) } ?? 0))
        standbys = (parsed["sync_standby"]?.string ?? "").split(separator: ",").map { MemberName(String($0)) }
        fallback = parsed["fallback"]?.string.flatMap(SyncFallback.init(stored:))
        if fallback?.newLeader != leader || !standbys.isEmpty { fallback = nil }
    }
}

extension MemberName {
    /// The standby that commits wait for in strict mode if there is no real one. No member can have this name (NEXT-060).
    package static let strictModePlaceholder: MemberName = "__patroni_strict_sync_replica_placeholder__"

    /// Compares names as PostgreSQL compares application names in `synchronous_standby_names`: case-insensitively, and
    /// allowing for truncation.
    package func matches(_ other: MemberName) -> Bool {
        if text == other.text { return true }
        if isLowercaseASCII, other.isLowercaseASCII,
            max(text.utf8.count, other.text.utf8.count) <= Self.maximumApplicationNameLength
        {
            return false
        }
        // Two names that are both too long belong to different members, although PostgreSQL cannot distinguish them.
        if min(asciiName.utf8.count, other.asciiName.utf8.count) > Self.maximumApplicationNameLength {
            return text.lowercased() == other.text.lowercased()
        }
        return lowercasedApplicationName == other.lowercasedApplicationName
            || text.lowercased() == other.text.lowercased()
    }
}
