// Computes the changes that bring a group's `pg_dist_node` rows to the desired state. This code has no side effects.

import PatroniClusterModel

/// Computes `pg_dist_node` changes that respect three Citus constraints. Two rows cannot have the same address. The
/// primary's row is never removed. A transaction cannot add or remove rows after it has changed a node's address,
/// because the metadata of the primaries is then out of sync.
enum CitusNodeChanges {
    /// Returns the `pg_dist_node` changes to apply. If `makesPrimaryUnreachable` is true, the primary gets an
    /// unreachable address, so that statements block until the transaction ends (HA-333). `transactionHasMovedNode` is
    /// true if the open transaction has already changed a node's address.
    static func changes(
        from table: [CitusNodeRow], to desired: CitusTopology, makesPrimaryUnreachable: Bool = false,
        transactionHasMovedNode: Bool = false
    ) -> [CitusNodeChange] {
        let rows = table.filter { $0.group == desired.group }.sorted { $0.id < $1.id }
        guard let primary = rows.first(where: \.isPrimary) else {
            // The group has no primary in `pg_dist_node`, so there is no address to make unreachable.
            if makesPrimaryUnreachable { return [] }
            return [.add(desired.primary, group: desired.group, isPrimary: true)]
                + desired.secondaries.map { .add($0, group: desired.group, isPrimary: false) }
        }
        let target = makesPrimaryUnreachable ? desired.primary.withUnresolvableHost : desired.primary
        let standbys = rows.filter { !$0.isPrimary }
        var unusedRows = standbys.filter { !desired.secondaries.contains($0.address) }
        var missing = desired.secondaries.filter { address in !standbys.contains { $0.address == address } }
        var changes: [CitusNodeChange] = []
        if primary.address != target {
            if let index = unusedRows.firstIndex(where: { $0.address == target }) {
                changes += reassignPromotedStandbyRow(
                    primary: primary, promoted: unusedRows.remove(at: index), missingStandbys: &missing)
            }
            changes.append(.updateAddress(id: primary.id, to: target))
        }
        while !unusedRows.isEmpty, !missing.isEmpty {
            changes.append(.updateAddress(id: unusedRows.removeFirst().id, to: missing.removeFirst()))
        }
        // Citus cannot add or remove rows in a transaction that changes an address. Leave those rows to the next
        // periodic reconciliation with the DCS.
        if transactionHasMovedNode || !changes.isEmpty { return changes }
        return unusedRows.map { .remove($0.address) }
            + missing.map { .add($0, group: desired.group, isPrimary: false) }
    }

    /// Reassigns the row of the promoted standby to the old primary, or to a new standby if the old primary has left
    /// the group (HA-335).
    private static func reassignPromotedStandbyRow(
        primary: CitusNodeRow, promoted: CitusNodeRow, missingStandbys missing: inout [Endpoint]
    ) -> [CitusNodeChange] {
        let old = primary.address.withOriginalHost
        if let index = missing.firstIndex(of: old) {
            missing.remove(at: index)
        } else if !missing.isEmpty {
            return [.updateAddress(id: promoted.id, to: missing.removeFirst())]
        }
        let makesRoom: [CitusNodeChange] =
            primary.address == old ? [.updateAddress(id: primary.id, to: old.withUnresolvableHost)] : []
        return makesRoom + [.updateAddress(id: promoted.id, to: old)]
    }
}

extension Endpoint {
    private static let unresolvableHostSuffix = "-demoted"

    /// This endpoint with a host name that does not resolve.
    fileprivate var withUnresolvableHost: Endpoint { Endpoint(host: host + Self.unresolvableHostSuffix, port: port) }
    fileprivate var withOriginalHost: Endpoint {
        host.hasSuffix(Self.unresolvableHostSuffix)
            ? Endpoint(host: String(host.dropLast(Self.unresolvableHostSuffix.count)), port: port) : self
    }
}
