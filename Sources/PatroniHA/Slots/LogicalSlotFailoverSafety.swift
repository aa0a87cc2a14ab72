// Determines which logical slots on a replica are safe to use after a failover (HA-275).

import PatroniClusterModel

/// A 32-bit transaction ID. It wraps around, so only nearby IDs can be compared.
package struct TransactionID: Sendable, Hashable {
    package let rawValue: UInt32

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    package init?(_ text: String?) {
        guard let value = text.flatMap({ UInt32($0) }), value > 0 else { return nil }
        rawValue = value
    }

    package func isNewer(than other: Self) -> Bool { Int32(bitPattern: rawValue &- other.rawValue) > 0 }
}

/// Tracks which of a replica's copied logical slots are safe to use after a failover. A logical slot needs old catalog
/// rows. The primary keeps those rows only after this replica's physical slot has a `catalog_xmin`. If vacuum removes
/// rows before then, WAL replay removes them on the replica too.
package struct LogicalSlotFailoverSafety: Sendable, Hashable {
    private var safeSlots: Set<String> = []
    /// The `catalog_xmin` of each logical slot on the primary. The values were sampled when this replica's physical
    /// slot first got a `catalog_xmin`.
    private var initialCatalogXmins: [String: TransactionID] = [:]

    package init() {}

    /// Resets the state of slots that were copied again.
    package mutating func resetRecopiedSlots(_ names: some Sequence<String>) {
        for name in names {
            safeSlots.remove(name)
            initialCatalogXmins[name] = nil
        }
    }

    /// Returns the logical slots of this replica that are not yet known to be safe to use after a failover.
    package func slotsNotYetSafe(among localSlots: some Sequence<String>) -> [String] {
        localSlots.filter { !safeSlots.contains($0) }.sorted()
    }

    /// Records and returns the logical slots that have just become safe to use after a failover.
    /// `physicalSlotCatalogXmin` is the `catalog_xmin` of this member's physical slot on the primary. `primary` and
    /// `local` hold the `catalog_xmin` of each logical slot on the primary and on this server.
    package mutating func markNewlySafeSlots(
        physicalSlotCatalogXmin: TransactionID?, primary: [String: TransactionID], local: [String: TransactionID]
    ) -> [String] {
        guard let physicalSlotCatalogXmin else { return [] }
        var found: [String] = []
        for name in slotsNotYetSafe(among: local.keys) {
            guard let needed = local[name], let before = initialCatalogXmins[name] ?? primary[name] else { continue }
            initialCatalogXmins[name] = before
            if before.isNewer(than: physicalSlotCatalogXmin) || physicalSlotCatalogXmin.isNewer(than: needed) {
                continue
            }
            found.append(name)
            safeSlots.insert(name)
            initialCatalogXmins[name] = nil
        }
        return found
    }
}

extension Cluster {
    /// Returns the first replica in the replication chain from the leader to `name`. Without cascading, that is `name`
    /// itself. That replica's slot on the leader receives the hot standby feedback of `name`.
    package func topmostReplicaInCascade(of name: MemberName, tags: Tags) -> MemberName {
        var next = (name: name, tags: tags)
        var seen: Set<MemberName> = []
        while seen.insert(next.name).inserted, let upstream = member(next.tags.replicateFrom),
            upstream.name != leader?.name
        {
            next = (upstream.name, upstream.tags)
        }
        return next.name
    }
}
