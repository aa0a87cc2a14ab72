// Computes which replication slots should exist on this member, and their target positions.

import PatroniClusterModel
import PatroniSupport

/// A physical slot that should exist.
package struct DesiredPhysicalSlot: Sendable, Hashable {
    /// The consumer's last known LSN. An inactive slot is advanced to it.
    package var position: LSN?
    /// Whether the slot's consumer should be connected to this server. Nil means that the slot can be active or
    /// inactive.
    package var isExpectedActive: Bool?

    package init(position: LSN? = nil, isExpectedActive: Bool? = nil) {
        self.position = position
        self.isExpectedActive = isExpectedActive
    }
}

/// A permanent logical slot, which is created on the primary and copied to members that can be promoted (HA-271).
package struct LogicalSlot: Sendable, Hashable {
    package var database: String
    package var plugin: String
    /// The consumer's LSN as reported by the leader, or nil if the leader has no such slot.
    package var position: LSN?

    package init(database: String, plugin: String, position: LSN? = nil) {
        self.database = database
        self.plugin = plugin
        self.position = position
    }

    package var kind: ExistingSlot.Kind { .logical(database: database, plugin: plugin) }
}

/// The slots that should exist on one member (HA-263 to HA-270).
package struct DesiredSlots: Sendable, Hashable {
    package var physical: [String: DesiredPhysicalSlot] = [:]
    package var logical: [String: LogicalSlot] = [:]
    /// Whether `hot_standby_feedback` must be on to protect logical slots from vacuum. The slots can be on this member
    /// or on a replica that cascades from it (HA-276).
    package var needsHotStandbyFeedback = false
    /// Configuration errors, for the agent's log.
    package var warnings: [String] = []

    package init() {}

    /// Computes the desired slots of a member. `isLeader` is true for a primary or standby leader. It requires
    /// PostgreSQL 11 or later, because older versions cannot advance slots.
    package static func compute(
        for me: MemberName, tags: Tags, isLeader: Bool, cluster: Cluster, settings: ClusterSettings
    ) -> DesiredSlots {
        var desired = DesiredSlots()
        guard settings.useSlots else { return desired }
        let context = SlotContext(me: me, tags: tags, isLeader: isLeader, cluster: cluster, settings: settings)
        desired.addMemberSlots(context)
        desired.addSlotsOfAbsentMembers(context)
        desired.addPermanentSlots(context)
        desired.determineHotStandbyFeedback(context)
        return desired
    }

    private mutating func addMemberSlots(_ context: SlotContext) {
        let keepsForAll = context.settings.memberSlotsTTL > .zero
        var owners: [String: [MemberName]] = [:]
        for member in context.cluster.members where member.name != context.me && !member.tags.isArchiveOnly {
            let isOurs = context.isDownstream(member)
            // A member that cannot be promoted keeps slots only for the replicas that stream from it (HA-266).
            let isDesired =
                keepsForAll ? context.tags.isEligibleForPromotion || member.tags.replicateFrom == context.me : isOurs
            guard isDesired else { continue }
            let slot = member.name.slotName
            owners[slot, default: []].append(member.name)
            var position = context.cluster.status.slots?[slot]
            // For a cascading replica, use the LSN in its member key if that LSN is higher. The replica does not stream
            // from the leader, so its slot there does not advance (HA-417).
            if member.tags.replicateFrom != nil, let own = member.position { position = max(own, position ?? .zero) }
            physical[slot] = DesiredPhysicalSlot(position: position, isExpectedActive: isOurs)
        }
        for (slot, names) in owners.sorted(by: { $0.key < $1.key }) where names.count > 1 {
            let list = names.map(\.text).joined(separator: ", ")
            warnings.append("Following cluster members share a replication slot name: \(list) map to \(slot)")
        }
    }

    /// Adds the slots of absent members, which are retained for a while in case they return (HA-267).
    private mutating func addSlotsOfAbsentMembers(_ context: SlotContext) {
        guard context.tags.isEligibleForPromotion else { return }
        for name in context.cluster.status.retainedSlots ?? []
        where name != context.me.slotName && physical[name] == nil {
            physical[name] = DesiredPhysicalSlot()
        }
    }

    private mutating func addPermanentSlots(_ context: SlotContext) {
        // A leader that is tagged `nofailover` keeps its logical slots, because they could not be created again.
        guard context.tags.isEligibleForPromotion || context.isLeader else { return }
        for (name, value) in PermanentSlots.configured(context.cluster).pairs {
            guard PermanentSlots.isValidName(name) else {
                warnings.append("Invalid permanent replication slot name '\(name)'")
                continue
            }
            switch PermanentSlots.parseSlotKind(value) {
            case .logical(let database, let plugin):
                guard context.canHaveLogicalSlots else { continue }
                let position = context.cluster.status.slots?[name]
                logical[name] = LogicalSlot(database: database, plugin: plugin, position: position)
            case .physical(let clusterType):
                guard context.tags.isEligibleForPromotion, context.matchesClusterType(clusterType),
                    name != context.me.slotName, physical[name] == nil
                else {
                    continue
                }
                let cascading = context.cluster.members.first {
                    $0.name.slotName == name && $0.tags.replicateFrom != nil
                }
                let positions = [context.cluster.status.slots?[name], cascading?.position].compactMap { $0 }
                physical[name] = DesiredPhysicalSlot(
                    position: positions.max(), isExpectedActive: cascading == nil && context.isLeader)
            case nil: warnings.append("Bad value for slot '\(name)' in permanent_slots: \(value.text())")
            }
        }
        for name in physical.keys { logical[name] = nil }
    }

    private mutating func determineHotStandbyFeedback(_ context: SlotContext) {
        let isPassedOn = context.cluster.members.contains {
            $0.tags.replicateFrom == context.me && $0.isEligibleForPromotion && !$0.tags.isArchiveOnly
        }
        needsHotStandbyFeedback =
            !logical.isEmpty || isPassedOn && context.hasLogicalSlots && context.canHaveLogicalSlots
    }
}

/// The member whose slots are being computed, and its cluster.
private struct SlotContext {
    let me: MemberName
    let tags: Tags
    let isLeader: Bool
    let cluster: Cluster
    let settings: ClusterSettings

    /// Whether the member currently streams from this one (HA-264, HA-265).
    func isDownstream(_ member: Member) -> Bool {
        guard let upstream = cluster.cascadingUpstream(of: member) else { return isLeader }
        if upstream == me { return isLeader || member.name != cluster.leader?.name }
        return isLeader && cluster.member(upstream) == nil
    }

    /// Whether this member can have logical slots. The result is false in a standby cluster, and for a replica that
    /// gets its WAL only from an archive (HA-226, HA-277, HA-409).
    var canHaveLogicalSlots: Bool {
        if settings.isStandbyCluster { return false }
        var next = (tags: tags, name: me)
        var seen: Set<MemberName> = []
        while seen.insert(next.name).inserted {
            if next.tags.isArchiveOnly { return isLeader }
            guard let upstream = cluster.member(next.tags.replicateFrom) else { return true }
            next = (upstream.tags, upstream.name)
        }
        return true
    }

    var hasLogicalSlots: Bool {
        PermanentSlots.configured(cluster).pairs.contains { _, value in
            if case .logical? = PermanentSlots.parseSlotKind(value) { true } else { false }
        }
    }

    func matchesClusterType(_ clusterType: String?) -> Bool {
        clusterType != (settings.isStandbyCluster ? "primary" : "standby")
    }
}

extension Cluster {
    /// Whether an operator has configured slots that survive a leader change.
    package var hasPermanentSlots: Bool { !PermanentSlots.configured(self).isEmpty }
}

/// Parses the permanent replication slots in the `slots` section of the dynamic configuration (CFG-224, CFG-225).
package enum PermanentSlots {
    package enum Kind: Sendable, Equatable {
        case physical(clusterType: String?)
        case logical(database: String, plugin: String)
    }

    static func configured(_ cluster: Cluster) -> JSONObject {
        for key in ["permanent_replication_slots", "permanent_slots", "slots"] {
            if let slots = cluster.configuration?.values[key]?.object { return slots }
        }
        return JSONObject()
    }

    package static func logicalNames(in cluster: Cluster) -> Set<String> {
        Set(
            configured(cluster).pairs.compactMap { if case .logical? = parseSlotKind($0.value) { $0.key } else { nil } }
        )
    }

    static func isValidName(_ name: String) -> Bool {
        let length = name.utf8.count
        return length > 0 && length <= 63
            && name.utf8.allSatisfy { (0x61...0x7A).contains($0) || (0x30...0x39).contains($0) || $0 == 0x5F }
    }

    /// Parses a slot definition. Returns nil if it is invalid.
    package static func parseSlotKind(_ value: JSON) -> Kind? {
        if value.isFalsy { return .physical(clusterType: nil) }
        guard let object = value.object else { return nil }
        let logical = object["database"]?.string.flatMap { database in
            object["plugin"]?.string.map { Kind.logical(database: database, plugin: $0) }
        }
        switch object["type"]?.string {
        case "physical": return .physical(clusterType: object["cluster_type"]?.string)
        case "logical": return logical
        case nil: return logical ?? .physical(clusterType: object["cluster_type"]?.string)
        default: return nil
        }
    }
}
