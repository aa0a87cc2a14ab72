// Tracks which permanent logical slots have existed, and so must not be created again.

import PatroniClusterModel

/// A new slot begins at the end of the WAL, so the consumer of a re-created slot would skip commits without an error.
/// ``SlotPlan`` therefore creates no slot in ``names``, whichever event has removed it. Only an operator takes a slot off
/// the list: by dropping it on the running primary, or by changing or removing its definition.
package struct LogicalSlotHistory: Sendable {
    package var names: Set<String>
    /// The slots that the previous pass has found and kept, if the server was a primary.
    private var maintained: (postmasterPID: Int32, names: Set<String>)?

    package init(names: Set<String> = []) { self.names = names }

    /// Records one pass of slot management. `primaryPID` is the postmaster's PID if the server is a primary.
    /// `cluster` must have a dynamic configuration.
    package mutating func update(
        existing: [ExistingSlot], desired: DesiredSlots, cluster: Cluster, isStandbyCluster: Bool, primaryPID: Int32?
    ) {
        let configured = PermanentSlots.logicalNames(in: cluster)
        let isRedefined = { (slot: ExistingSlot) in desired.logical[slot.name].map { $0.kind != slot.kind } == true }
        // A slot has no position until its creation is complete.
        let present = Set(existing.filter { ($0.confirmedLSN != nil || $0.isLost) && !isRedefined($0) }.map(\.name))
        if let maintained, maintained.postmasterPID == primaryPID {
            names.subtract(maintained.names)
        } else {
            // A new primary still sees the keys of its predecessor.
            names.formUnion((cluster.status.slots ?? [:]).keys)
            names.formUnion(cluster.members.flatMap { $0.slotsWithoutPosition ?? [] })
        }
        if primaryPID != nil { names.subtract(existing.filter(isRedefined).map(\.name)) }
        // A standby cluster has no logical slots, but their consumers might be reading from its source.
        names = isStandbyCluster ? configured : names.union(present).intersection(configured)
        maintained = primaryPID.map { ($0, present.intersection(desired.logical.keys)) }
    }
}
