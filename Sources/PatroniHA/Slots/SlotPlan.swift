// Computes which replication slots to create, drop and advance to reach the desired state.

import PatroniClusterModel
import PatroniSupport

/// A replication slot that exists on the server. The query excludes temporary slots.
package struct ExistingSlot: Sendable, Hashable {
    package enum Kind: Sendable, Hashable {
        case physical
        case logical(database: String, plugin: String)
    }

    package var name: String
    package var kind: Kind
    package var isActive: Bool
    package var restartLSN: LSN?
    /// The LSN that the consumer of a logical slot has confirmed.
    package var confirmedLSN: LSN?
    /// The slot holds back vacuum on behalf of its consumer.
    package var holdsBackVacuum: Bool
    /// Whether `wal_status` is `lost`, so that the consumer can never resume.
    package var isLost: Bool
    /// The oldest transaction whose catalog rows a logical slot needs.
    package var catalogXmin: TransactionID?
    /// Whether the slot has the `failover` option, with which PostgreSQL manages it (HA-283).
    package var isFailover = false
    /// Whether `max_slot_wal_keep_size` limits the WAL that the slot retains. False for an invalidated slot.
    package var isBounded = false

    package init(
        name: String, kind: Kind = .physical, isActive: Bool = false, restartLSN: LSN? = nil,
        confirmedLSN: LSN? = nil,
        holdsBackVacuum: Bool = false, isLost: Bool = false, catalogXmin: TransactionID? = nil
    ) {
        self.name = name
        self.kind = kind
        self.isActive = isActive
        self.restartLSN = restartLSN
        self.confirmedLSN = confirmedLSN
        self.holdsBackVacuum = holdsBackVacuum
        self.isLost = isLost
        self.catalogXmin = catalogXmin
    }
}

package enum SlotAction: Sendable, Hashable {
    case createPhysical(String)
    /// Creates a logical slot on a primary. Replicas copy their logical slots instead.
    case createLogical(String, LogicalSlot)
    case drop(String, because: DropReason)
    case advancePhysical(String, to: LSN)
    /// Advances a replica's slot to the consumer's position on the primary. PostgreSQL does not advance it beyond the
    /// replayed LSN (HA-272).
    case advanceLogical(String, database: String, to: LSN)

    package var slotName: String {
        switch self {
        case .createPhysical(let name), .createLogical(let name, _), .drop(let name, _), .advancePhysical(let name, _),
            .advanceLogical(let name, _, _):
            name
        }
    }

    package enum DropReason: String, Sendable, Hashable {
        case unmanaged = "it does not belong to a member and is not listed in slots or ignore_slots"
        case walLost = "PostgreSQL has invalidated it, usually because WAL or rows that it requires have been removed"
        case wrongKind = "its type, database or plugin does not match the configuration"
        case holdsBackVacuum = "it is not used on this member, and its xmin prevents vacuum from removing dead rows"
        case reservesNoWAL = "it does not reserve WAL (its restart_lsn is not set)"
    }
}

package enum SlotPlan {
    /// Returns the actions that turn the existing slots into the desired slots. `mayDropSlotsHoldingBackVacuum` allows
    /// dropping unused slots that hold back vacuum. The caller sets it if the cluster has a leader, unless this member
    /// is the leader and still awaits promotion (HA-280). `spared` lists the unmanaged slots that must not be dropped
    /// yet (see ``UnmanagedSlots``). `history` lists the logical slots that must not be created (see
    /// ``LogicalSlotHistory``).
    package static func actions(
        desired: DesiredSlots, existing: [ExistingSlot], ignored: IgnoredSlots, isPaused: Bool,
        mayDropSlotsHoldingBackVacuum: Bool,
        isPrimary: Bool = false, spared: Set<String> = [], history: Set<String> = []
    ) -> [SlotAction] {
        var actions: [SlotAction] = []
        var remaining: [String: ExistingSlot] = [:]
        for slot in existing {
            remaining[slot.name] = slot
            guard !slot.isFailover, let reason = dropReason(slot, desired, mayDropSlotsHoldingBackVacuum) else {
                continue
            }
            if isKeptAfterInvalidation(slot, desired, isPrimary: isPrimary) { continue }
            let isOurs = (desired.physical[slot.name] != nil || desired.logical[slot.name] != nil) && reason != .walLost
            if !isOurs, isPaused || ignored.matches(slot, isPrimary: isPrimary) { continue }
            if reason == .unmanaged, spared.contains(slot.name) { continue }
            // An active slot can't be dropped, so it stays until its consumer disconnects.
            if slot.isActive { continue }
            actions.append(.drop(slot.name, because: reason))
            remaining[slot.name] = nil
        }
        for (name, slot) in desired.physical.sorted(by: { $0.key < $1.key }) {
            guard let present = remaining[name] else {
                actions.append(.createPhysical(name))
                continue
            }
            guard case .physical = present.kind, !present.isActive, slot.isExpectedActive != true,
                !present.holdsBackVacuum
            else { continue }
            if let position = slot.position, let restart = present.restartLSN, restart < position {
                actions.append(.advancePhysical(name, to: position))
            }
        }
        for (name, slot) in desired.logical.sorted(by: { $0.key < $1.key }) {
            if let present = remaining[name] {
                guard !isPrimary, !present.isActive, !present.isFailover, !present.isLost, present.kind == slot.kind,
                    let position = slot.position,
                    let confirmed = present.confirmedLSN, confirmed < position
                else { continue }
                actions.append(.advanceLogical(name, database: slot.database, to: position))
            } else if isPrimary, !history.contains(name) {
                actions.append(.createLogical(name, slot))
            }
        }
        return actions
    }

    /// A replacement for an invalidated logical slot would let its consumer skip changes without an error. A replica
    /// keeps its copy, in case it is promoted, until the primary has a valid slot to copy.
    private static func isKeptAfterInvalidation(_ slot: ExistingSlot, _ desired: DesiredSlots, isPrimary: Bool) -> Bool
    {
        guard slot.isLost, let logical = desired.logical[slot.name], logical.kind == slot.kind else { return false }
        return isPrimary || logical.position == nil
    }

    /// Returns the logical slots that exist on the primary and that a replica still has to copy (HA-273).
    package static func missingLogicalSlots(_ desired: DesiredSlots, existing: [ExistingSlot]) -> [String] {
        let names = Set(existing.map(\.name))
        return desired.logical.filter { $0.value.position != nil && !names.contains($0.key) }.keys.sorted()
    }

    private static func dropReason(
        _ slot: ExistingSlot, _ wanted: DesiredSlots, _ mayCleanHorizons: Bool
    ) -> SlotAction.DropReason? {
        if let logical = wanted.logical[slot.name] {
            return slot.kind != logical.kind ? .wrongKind : slot.isLost ? .walLost : nil
        }
        guard let desired = wanted.physical[slot.name] else { return .unmanaged }
        guard case .physical = slot.kind else { return .wrongKind }
        if slot.isLost { return .walLost }
        if mayCleanHorizons, desired.isExpectedActive == false, slot.holdsBackVacuum { return .holdsBackVacuum }
        if desired.isExpectedActive != true, !slot.holdsBackVacuum, slot.restartLSN == nil { return .reservesNoWAL }
        return nil
    }
}

/// The `ignore_slots` setting, which matches slots that are managed externally (CFG-226, HA-284).
package struct IgnoredSlots: Sendable, Hashable {
    private var matchers: [JSONObject]
    /// The Citus database. Citus creates its own slots there while it moves or splits a shard (HA-285).
    private var citusDatabase: String?

    package init(_ cluster: Cluster, citusDatabase: String? = nil) {
        self.citusDatabase = citusDatabase
        matchers = (cluster.configuration?.values["ignore_slots"]?.array ?? []).compactMap(\.object)
    }

    package func matches(_ slot: ExistingSlot, isPrimary: Bool = true) -> Bool {
        if isPrimary, let citusDatabase, slot.belongsToCitus(in: citusDatabase) { return true }
        var attributes = ["name": slot.name, "type": "physical"]
        if case .logical(let database, let plugin) = slot.kind {
            attributes["type"] = "logical"
            attributes["database"] = database
            attributes["plugin"] = plugin
        }
        return matchers.contains { matcher in
            ["name", "type", "database", "plugin"].allSatisfy { key in
                guard let desired = matcher[key], !desired.isFalsy else { return true }
                return desired.string == attributes[key]
            }
        }
    }
}
