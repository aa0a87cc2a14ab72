// A permanent logical slot that has existed is created again only at an operator's request.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct LogicalSlotHistoryTests {
    /// The slot management of one member, whose configuration has the slot `cdc`.
    private final class Planner {
        var cluster = Cluster()
        var plugin: String? = "pgoutput"
        var tags = Tags()
        var isStandbyCluster = false
        private var history = LogicalSlotHistory()

        /// Runs a pass, on a replica if `primaryPID` is nil, and returns whether it creates the slot.
        @discardableResult
        func creates(finding existing: [ExistingSlot] = [], primaryPID: Int32? = 1) -> Bool {
            let slots: JSON = plugin.map { ["cdc": ["database": "shop", "plugin": .string($0)]] } ?? [:]
            cluster.configuration = StoredConfiguration(values: ["slots": slots], version: KeyVersion(1))
            let isPrimary = primaryPID != nil
            let desired = DesiredSlots.compute(
                for: "a", tags: tags, isLeader: isPrimary, cluster: cluster, settings: ClusterSettings())
            history.update(
                existing: existing, desired: desired, cluster: cluster, isStandbyCluster: isStandbyCluster,
                primaryPID: primaryPID)
            return SlotPlan.actions(
                desired: desired, existing: existing, ignored: IgnoredSlots(cluster), isPaused: false,
                mayDropSlotsHoldingBackVacuum: true, isPrimary: isPrimary, history: history.names
            ).contains { if case .createLogical = $0 { true } else { false } }
        }
    }

    private let planner = Planner()
    private let slot = ExistingSlot(
        name: "cdc", kind: .logical(database: "shop", plugin: "pgoutput"), confirmedLSN: LSN(9))

    @Test func `a slot whose creation never completed is created, even after a promotion`() {
        planner.creates(finding: [ExistingSlot(name: "cdc", kind: slot.kind)])
        planner.creates(primaryPID: nil)
        #expect(planner.creates(primaryPID: 2))
    }

    @Test func `a slot that new data lacks is created only after it was removed from the configuration`() {
        planner.creates(finding: [slot])
        #expect(!planner.creates(primaryPID: 2))
        #expect(!planner.creates(primaryPID: 2))
        planner.plugin = nil
        planner.creates(primaryPID: 2)
        planner.plugin = "pgoutput"
        #expect(planner.creates(primaryPID: 2))
    }

    @Test func `a slot that is dropped on the running primary, or redefined, is created again`() {
        planner.cluster.status = ClusterStatus(leaderLSN: LSN(9), slots: ["cdc": LSN(9)])
        planner.creates(finding: [slot])
        #expect(planner.creates())
        planner.plugin = "wal2json"
        #expect(planner.creates(finding: [slot], primaryPID: 2))
    }

    @Test func `a leader that is tagged nofailover still maintains the slot`() {
        planner.tags = Tags(["nofailover": true])
        #expect(planner.creates())
    }

    @Test(arguments: [true, false]) func `a promoted replica does not create a slot that the leader had`(
        hadPosition: Bool
    ) {
        var leader = Member(name: "b")
        leader.slotsWithoutPosition = hadPosition ? nil : ["cdc"]
        planner.cluster.members = [leader]
        planner.cluster.status = ClusterStatus(leaderLSN: LSN(9), slots: hadPosition ? ["cdc": LSN(9)] : [:])
        planner.creates(primaryPID: nil)
        planner.cluster = Cluster()
        #expect(!planner.creates())
    }

    @Test func `a promoted standby cluster does not create the slot`() {
        planner.isStandbyCluster = true
        planner.creates(primaryPID: nil)
        planner.isStandbyCluster = false
        #expect(!planner.creates())
    }

    @Test func `a slot with the failover option counts as existing`() {
        var slot = slot
        slot.isFailover = true
        #expect(!planner.creates(finding: [slot]))
        #expect(!planner.creates(primaryPID: 2))
    }
}
