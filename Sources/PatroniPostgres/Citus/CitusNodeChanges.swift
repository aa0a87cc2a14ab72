// Computes the changes that bring a group's `pg_dist_node` rows to the desired state. This code has no side effects.

import PatroniClusterModel

/// Computes `pg_dist_node` changes that respect three Citus constraints. Two rows cannot have the same address. The
/// primary's row is never removed. Rows can be added or removed only while the metadata of all primaries is in sync,
/// which is not the case in a transaction that has changed a node's address.
enum CitusNodeChanges {
    /// Returns the changes to apply. If `isHidden` is true, the primary gets an unreachable address, so that statements
    /// block until the transaction ends (HA-333). `hasMoved` is true if the open transaction has already moved a node.
    static func between(
        _ table: [CitusNodeRow], and desired: CitusTopology, isHidden: Bool = false, hasMoved: Bool = false
    ) -> [CitusNodeChange] {
        let rows = table.filter { $0.group == desired.group }.sorted { $0.id < $1.id }
        guard let primary = rows.first(where: \.isPrimary) else {
            // The group has no primary in `pg_dist_node`, so there is no address to make unreachable.
            if isHidden { return [] }
            return [.add(desired.primary, group: desired.group, isPrimary: true)]
                + desired.secondaries.map { .add($0, group: desired.group, isPrimary: false) }
        }
        let target = isHidden ? desired.primary.hidden : desired.primary
        let standbys = rows.filter { !$0.isPrimary }
        var unusedRows = standbys.filter { !desired.secondaries.contains($0.address) }
        var missing = desired.secondaries.filter { address in !standbys.contains { $0.address == address } }
        var changes: [CitusNodeChange] = []
        if primary.address != target {
            if let index = unusedRows.firstIndex(where: { $0.address == target }) {
                changes += swap(primary, unusedRows.remove(at: index), &missing)
            }
            changes.append(.move(id: primary.id, to: target))
        }
        while !unusedRows.isEmpty, !missing.isEmpty {
            changes.append(.move(id: unusedRows.removeFirst().id, to: missing.removeFirst()))
        }
        // Rows cannot be added or removed in a transaction that changes an address. The next periodic comparison adds
        // or removes them.
        if hasMoved || !changes.isEmpty { return changes }
        return unusedRows.map { .remove($0.address) }
            + missing.map { .add($0, group: desired.group, isPrimary: false) }
    }

    /// Reassigns the row of the promoted standby to the old primary, or to a new standby if the old primary has left
    /// the group (HA-335).
    private static func swap(
        _ primary: CitusNodeRow, _ promoted: CitusNodeRow, _ missing: inout [Endpoint]
    ) -> [CitusNodeChange] {
        let old = primary.address.unhidden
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
    private static let hiddenSuffix = "-demoted"

    /// This endpoint with a host name that does not resolve.
    fileprivate var hidden: Endpoint { Endpoint(host: host + Self.hiddenSuffix, port: port) }
    fileprivate var unhidden: Endpoint {
        host.hasSuffix(Self.hiddenSuffix)
            ? Endpoint(host: String(host.dropLast(Self.hiddenSuffix.count)), port: port) : self
    }
}
