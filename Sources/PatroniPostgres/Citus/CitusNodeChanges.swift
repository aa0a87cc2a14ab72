// From the rows that a group has to those that it ought to have. Pure.

import PatroniClusterModel

/// Citus sets the rules: no two rows have the same address; the primary's row is never removed; and rows come and go only
/// while all primaries know the same, which is not so in a transaction that has moved a node.
enum CitusNodeChanges {
    /// `isHidden`: the primary gets an address that no server has, so that statements wait for the end of the transaction
    /// (HA-333). `hasMoved`: the open transaction has already moved a node.
    static func between(
        _ table: [CitusNodeRow], and wanted: CitusTopology, isHidden: Bool = false, hasMoved: Bool = false
    ) -> [CitusNodeChange] {
        let rows = table.filter { $0.group == wanted.group }.sorted { $0.id < $1.id }
        guard let primary = rows.first(where: \.isPrimary) else {
            // A primary without a row needs no hiding.
            if isHidden { return [] }
            return [.add(wanted.primary, group: wanted.group, isPrimary: true)]
                + wanted.secondaries.map { .add($0, group: wanted.group, isPrimary: false) }
        }
        let place = isHidden ? wanted.primary.hidden : wanted.primary
        let standbys = rows.filter { !$0.isPrimary }
        var free = standbys.filter { !wanted.secondaries.contains($0.address) }
        var missing = wanted.secondaries.filter { address in !standbys.contains { $0.address == address } }
        var changes: [CitusNodeChange] = []
        if primary.address != place {
            if let index = free.firstIndex(where: { $0.address == place }) {
                changes += swap(primary, free.remove(at: index), &missing)
            }
            changes.append(.move(id: primary.id, to: place))
        }
        while !free.isEmpty, !missing.isEmpty {
            changes.append(.move(id: free.removeFirst().id, to: missing.removeFirst()))
        }
        // The next comparison makes the remaining changes.
        if hasMoved || !changes.isEmpty { return changes }
        return free.map { .remove($0.address) }
            + missing.map { .add($0, group: wanted.group, isPrimary: false) }
    }

    /// The standby that becomes the primary leaves its row to the old primary, or to a new standby when the old primary is
    /// gone for good (HA-335).
    private static func swap(
        _ primary: CitusNodeRow, _ promoted: CitusNodeRow, _ missing: inout [Endpoint]
    ) -> [CitusNodeChange] {
        let old = primary.address.shown
        if let index = missing.firstIndex(of: old) {
            missing.remove(at: index)
        } else if !missing.isEmpty {
            return [.move(id: promoted.id, to: missing.removeFirst())]
        }
        let makesRoom: [CitusNodeChange] = primary.address == old ? [.move(id: primary.id, to: old.hidden)] : []
        return makesRoom + [.move(id: promoted.id, to: old)]
    }
}

extension Endpoint {
    private static let mark = "-demoted"

    /// No host has this name.
    fileprivate var hidden: Endpoint { Endpoint(host: host + Self.mark, port: port) }
    fileprivate var shown: Endpoint {
        host.hasSuffix(Self.mark) ? Endpoint(host: String(host.dropLast(Self.mark.count)), port: port) : self
    }
}
