// Which members hold every acknowledged commit: `sync`.

import PatroniSupport

/// The leader's published set of synchronous standbys (DCS-038).
package struct SyncState: Sendable, Hashable, Codable {
    package var leader: MemberName?
    package var quorum: Int
    package var standbys: [MemberName]
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case leader, quorum, standbys, version }

    package static let none = SyncState(leader: nil, quorum: 0, standbys: [], version: nil)

    package init(leader: MemberName?, quorum: Int = 0, standbys: [MemberName], version: KeyVersion? = nil) {
        self.leader = leader
        self.quorum = quorum
        self.standbys = standbys
        self.version = version
    }

    package var isEmpty: Bool { leader == nil }

    /// Is this member the leader or a standby of the set? Names match without case (DCS-039).
    package func contains(_ name: MemberName) -> Bool { leader?.matches(name) == true || hasStandby(name) }
    package func hasStandby(_ name: MemberName) -> Bool { standbys.contains { $0.matches(name) } }

    package var json: JSONObject {
        [
            "leader": leader.map { .string($0.text) } ?? .null,
            "quorum": .int(Int64(quorum)),
            "sync_standby": standbys.isEmpty
                ? .null : .string(standbys.map(\.text).sorted().joined(separator: ",")),
        ]
    }

    /// Missing or unreadable text is the empty state.
    package init(stored text: String?, version: KeyVersion?) {
        self = .none
        self.version = version
        guard let text, let parsed = try? JSON.parse(text), let name = parsed["leader"]?.string, !name.isEmpty else {
            return
        }
        leader = MemberName(name)
        let number = parsed["quorum"]
        // The rules add to this number, which must not overflow.
        quorum = Int(Int32(clamping: number?.int ?? number?.string.flatMap { Int64($0) } ?? 0))
        standbys = (parsed["sync_standby"]?.string ?? "").split(separator: ",").map { MemberName(String($0)) }
    }
}

extension MemberName {
    /// Sameness where PostgreSQL folds case (application names in synchronous_standby_names), and where it has cut one of them.
    package func matches(_ other: MemberName) -> Bool {
        if text == other.text { return true }
        let (own, theirs) = (text.utf8.count, other.text.utf8.count)
        if max(own, theirs) > Self.longest, min(own, theirs) <= Self.longest { return folded == other.folded }
        return !(isLowerCase && other.isLowerCase) && text.lowercased() == other.text.lowercased()
    }
}
