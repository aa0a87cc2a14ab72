// Which logical slots of a standby can be relied on after a failover (HA-275).

import PatroniClusterModel

/// A transaction's number. It begins anew after four billion, so only near ones can be compared.
package struct TransactionID: Sendable, Hashable {
    package let rawValue: UInt32

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    package init?(_ text: String?) {
        guard let value = text.flatMap({ UInt32($0) }), value > 0 else { return nil }
        rawValue = value
    }

    package func isNewer(than other: Self) -> Bool { Int32(bitPattern: rawValue &- other.rawValue) > 0 }
}

/// A logical slot that was copied here needs old rows of the catalog. The primary keeps them from vacuum only since this member's
/// own slot there holds anything back. Rows removed between the copy and that moment are removed here, too, by replay.
package struct SlotReadiness: Sendable, Hashable {
    private var safe: Set<String> = []
    /// What the primary's slots of these names held back when this member's own slot began to.
    private var held: [String: TransactionID] = [:]

    package init() {}

    /// These slots were copied anew.
    package mutating func forget(_ names: some Sequence<String>) {
        for name in names {
            safe.remove(name)
            held[name] = nil
        }
    }

    /// The slots that are not known to be reliable yet. `here`: all logical slots of this server.
    package func doubtful(_ here: some Sequence<String>) -> [String] { here.filter { !safe.contains($0) }.sorted() }

    /// `ours`: what this member's own slot on the primary holds back; `there` and `here`: what the logical slots on both servers
    /// do. Returns the slots that have become safe.
    package mutating func judge(
        ours: TransactionID?, there: [String: TransactionID], here: [String: TransactionID]
    ) -> [String] {
        guard let ours else { return [] }
        var found: [String] = []
        for name in doubtful(here.keys) {
            guard let needed = here[name], let before = held[name] ?? there[name] else { continue }
            held[name] = before
            if before.isNewer(than: ours) || ours.isNewer(than: needed) { continue }
            found.append(name)
            safe.insert(name)
            held[name] = nil
        }
        return found
    }
}

extension Cluster {
    /// The member whose slot on the leader speaks for this one: itself, or the standby through which it gets its WAL.
    package func nextToLeader(from name: MemberName, tags: Tags) -> MemberName {
        var next = (name: name, tags: tags)
        var seen: Set<MemberName> = []
        while seen.insert(next.name).inserted, let upstream = member(next.tags.upstream), upstream.name != leader?.name
        {
            next = (upstream.name, upstream.tags)
        }
        return next.name
    }
}
