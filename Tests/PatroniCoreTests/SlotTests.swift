// Which replication slots ought to exist where, and what is done about it.
// Facts: HA-263, HA-264, HA-265, HA-266, HA-267, HA-268, HA-269, HA-270, HA-277, HA-278, HA-279, HA-280, HA-281,
// HA-284, HA-409, HA-410, HA-417, CFG-225, CFG-226.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct WantedSlotsTests {
    private func member(_ name: String, _ tags: JSONObject = [:], position: UInt64? = nil) -> Member {
        var member = Member(name: MemberName(name))
        member.tags = Tags(tags)
        member.position = position.map { LSN($0) }
        return member
    }

    private func cluster(_ members: [Member], slots: [String: LSN] = [:], configuration: JSONObject = [:]) -> Cluster {
        var cluster = Cluster()
        cluster.leader = Leader(name: "a")
        cluster.members = members
        cluster.status = ClusterStatus(leaderLSN: LSN(1000), slots: slots)
        cluster.configuration = StoredConfiguration(values: configuration, version: KeyVersion(1))
        return cluster
    }

    private func wanted(
        on me: MemberName, _ cluster: Cluster, tags: JSONObject = [:], isLeader: Bool = false,
        settings: ClusterSettings = ClusterSettings()
    ) -> DesiredSlots {
        DesiredSlots.compute(for: me, tags: Tags(tags), isLeader: isLeader, cluster: cluster, settings: settings)
    }

    @Test func `the leader keeps a slot for every other member`() {
        let slots = wanted(on: "a", cluster([member("a"), member("b"), member("c-1")]), isLeader: true)
        #expect(slots.physical.keys.sorted() == ["b", "c_1"])
        #expect(slots.physical["b"]?.isExpectedActive == true)
    }

    @Test func `a replica keeps slots too, standing where the leader's stand`() {
        let slots = wanted(on: "b", cluster([member("a"), member("b"), member("c")], slots: ["c": LSN(77)]))
        #expect(slots.physical.keys.sorted() == ["a", "c"])
        #expect(slots.physical["c"] == DesiredPhysicalSlot(position: LSN(77), isExpectedActive: false))
    }

    @Test func `without retention a replica serves only those who replicate from it`() {
        var settings = ClusterSettings()
        settings.memberSlotsTTL = .zero
        let all = cluster([member("a"), member("b"), member("c", ["replicatefrom": "b"]), member("d")])
        #expect(wanted(on: "b", all, settings: settings).physical.keys.sorted() == ["c"])
        #expect(wanted(on: "a", all, isLeader: true, settings: settings).physical.keys.sorted() == ["b", "d"])
    }

    @Test func `a member without streaming has no slot anywhere`() {
        let slots = wanted(on: "a", cluster([member("a"), member("b", ["nostream": true])]), isLeader: true)
        #expect(slots.physical.isEmpty)
    }

    @Test func `a member that never leads serves its own replicas only`() {
        let all = cluster([member("a"), member("b"), member("c", ["replicatefrom": "b"])])
        #expect(wanted(on: "b", all, tags: ["nofailover": true]).physical.keys.sorted() == ["c"])
    }

    @Test func `a cascading member's position is its own word`() {
        let all = cluster(
            [member("a"), member("b"), member("c", ["replicatefrom": "b"], position: 90)], slots: ["c": LSN(50)])
        #expect(wanted(on: "a", all, isLeader: true).physical["c"]?.position == LSN(90))
        #expect(wanted(on: "a", all, isLeader: true).physical["c"]?.isExpectedActive == false)
    }

    @Test func `a member whose upstream is unknown replicates from the leader`() {
        let all = cluster([member("a"), member("c", ["replicatefrom": "gone"])])
        #expect(wanted(on: "a", all, isLeader: true).physical["c"]?.isExpectedActive == true)
    }

    @Test func `slots of members that left are retained`() {
        var all = cluster([member("a"), member("b")])
        all.status.retainedSlots = ["a", "b", "left"]
        #expect(wanted(on: "a", all, isLeader: true).physical.keys.sorted() == ["b", "left"])
        #expect(wanted(on: "a", all, isLeader: true).physical["left"]?.isExpectedActive == nil)
    }

    @Test func `permanent slots are kept by all who may lead`() {
        let configuration: JSONObject = [
            "slots": [
                "mine": .null, "far": ["type": "physical", "cluster_type": "standby"],
                "l": ["type": "logical", "database": "d", "plugin": "p"], "Bad": .null,
            ]
        ]
        let all = cluster([member("a"), member("b")], configuration: configuration)
        let slots = wanted(on: "a", all, isLeader: true)
        #expect(slots.physical.keys.sorted() == ["b", "mine"])
        #expect(slots.logical == ["l": LogicalSlot(database: "d", plugin: "p")])
        #expect(slots.warnings == ["Invalid permanent replication slot name 'Bad'"])
        #expect(wanted(on: "a", all, tags: ["nofailover": true], isLeader: true).physical["mine"] == nil)
    }

    @Test func `logical slots are for those who stream from a member and may lead`() {
        let configuration: JSONObject = ["slots": ["l": ["type": "logical", "database": "d", "plugin": "p"]]]
        var all = cluster(
            [member("a"), member("b"), member("c"), member("d")], configuration: configuration)
        all.status.slots = ["l": LSN(7)]
        all.leader = Leader(name: "a")
        for index in all.members.indices {
            switch all.members[index].name {
            case "b": all.members[index].tags.values["nostream"] = true
            case "c": all.members[index].tags.values["replicatefrom"] = "b"
            case "d": all.members[index].tags.values["replicatefrom"] = "c"
            default: break
            }
        }
        func slots(_ name: MemberName, _ more: JSONObject = [:]) -> DesiredSlots {
            var tags = all.member(name)?.tags ?? Tags()
            for pair in more.pairs { tags.values[pair.key] = pair.value }
            return .compute(for: name, tags: tags, isLeader: name == "a", cluster: all, settings: ClusterSettings())
        }
        #expect(slots("a").logical["l"]?.position == LSN(7))
        #expect(slots("b").logical.isEmpty && slots("c").logical.isEmpty && slots("d").logical.isEmpty)
        for index in all.members.indices where all.members[index].name == "b" { all.members[index].tags = Tags() }
        #expect(slots("b").logical["l"] != nil && slots("d").logical["l"] != nil)
        #expect(slots("c").needsHotStandbyFeedback)
        // It never leads, but what streams from it may.
        #expect(
            slots("b", ["nofailover": true]).logical.isEmpty && slots("b", ["nofailover": true]).needsHotStandbyFeedback
        )
        #expect(!slots("d", ["nofailover": true]).needsHotStandbyFeedback)
    }

    @Test func `members that share a slot name are reported`() {
        let slots = wanted(on: "a", cluster([member("a"), member("b-1"), member("b.1")]), isLeader: true)
        #expect(slots.warnings == ["Following cluster members share a replication slot name: b-1, b.1 map to b_1"])
    }

    @Test func `use_slots false means none`() {
        var settings = ClusterSettings()
        settings.useSlots = false
        #expect(wanted(on: "a", cluster([member("b")]), isLeader: true, settings: settings) == DesiredSlots())
    }
}

@Suite struct SlotPlanTests {
    private func plan(
        _ wanted: [String: DesiredPhysicalSlot], _ existing: [ExistingSlot], logical: [String: LogicalSlot] = [:],
        ignore: JSON = [],
        isPaused: Bool = false, mayClean: Bool = true, isPrimary: Bool = false
    ) -> [SlotAction] {
        var slots = DesiredSlots()
        slots.physical = wanted
        slots.logical = logical
        var cluster = Cluster()
        cluster.configuration = StoredConfiguration(values: ["ignore_slots": ignore], version: KeyVersion(1))
        return SlotPlan.actions(
            desired: slots, existing: existing, ignored: IgnoredSlots(cluster), isPaused: isPaused,
            mayDropSlotsHoldingBackVacuum: mayClean, isPrimary: isPrimary)
    }

    private static let slot = LogicalSlot(database: "d", plugin: "p", position: LSN(50))
    private static func existing(_ confirmed: UInt64, plugin: String = "p", isLost: Bool = false) -> ExistingSlot {
        ExistingSlot(
            name: "l", kind: .logical(database: "d", plugin: plugin), restartLSN: LSN(1), confirmedLSN: LSN(confirmed),
            isLost: isLost)
    }

    @Test func `logical slots are made on the primary and moved on by standbys`() {
        let wanted = ["l": Self.slot]
        #expect(plan([:], [], logical: wanted, isPrimary: true) == [.createLogical("l", Self.slot)])
        #expect(plan([:], [], logical: wanted) == [])
        #expect(
            plan([:], [Self.existing(40)], logical: wanted)
                == [.advanceLogical("l", database: "d", to: LSN(50))])
        #expect(plan([:], [Self.existing(50)], logical: wanted) == [])
        #expect(plan([:], [Self.existing(40)], logical: wanted, isPrimary: true) == [])
    }

    @Test func `a logical slot that can't be the one meant is made anew`() {
        let wanted = ["l": Self.slot]
        #expect(
            plan([:], [Self.existing(40, plugin: "other")], logical: wanted, isPrimary: true)
                == [.drop("l", because: .wrongKind), .createLogical("l", Self.slot)])
        #expect(
            plan([:], [ExistingSlot(name: "l", restartLSN: LSN(1))], logical: wanted)
                == [.drop("l", because: .wrongKind)])
        #expect(plan([:], [Self.existing(40, isLost: true)], logical: wanted) == [.drop("l", because: .walLost)])
    }

    @Test func `an invalidated logical slot is not replaced, so that its consumer gets an error`() {
        let lost = [Self.existing(40, isLost: true)]
        #expect(plan([:], lost, logical: ["l": Self.slot], isPrimary: true).isEmpty)
        #expect(plan([:], lost, logical: ["l": LogicalSlot(database: "d", plugin: "p", position: nil)]).isEmpty)
    }

    @Test func `a standby copies what the primary has and it has not`() {
        var wanted = DesiredSlots()
        wanted.logical = ["l": Self.slot, "new": LogicalSlot(database: "d", plugin: "p")]
        #expect(SlotPlan.missingLogicalSlots(wanted, existing: []) == ["l"])
        #expect(SlotPlan.missingLogicalSlots(wanted, existing: [Self.existing(1)]) == [])
    }

    @Test func `missing slots are created, unknown ones dropped`() {
        #expect(plan(["b": DesiredPhysicalSlot()], []) == [.createPhysical("b")])
        #expect(plan([:], [ExistingSlot(name: "x", restartLSN: LSN(1))]) == [.drop("x", because: .unmanaged)])
    }

    @Test func `nothing unknown is dropped while it is used, ignored, paused, or a permanent logical slot`() {
        #expect(plan([:], [ExistingSlot(name: "x", isActive: true)]) == [])
        #expect(plan([:], [ExistingSlot(name: "x")], isPaused: true) == [])
        #expect(plan([:], [ExistingSlot(name: "x")], ignore: [["name": "x", "type": "physical"]]) == [])
        #expect(
            plan([:], [ExistingSlot(name: "x")], ignore: [["type": "logical"]]) == [.drop("x", because: .unmanaged)])
        let logical = ExistingSlot(name: "l", kind: .logical(database: "d", plugin: "p"))
        #expect(plan([:], [logical], logical: ["l": Self.slot]) == [])
    }

    @Test func `a slot that nobody uses here follows its consumer`() {
        let slot = ExistingSlot(name: "b", restartLSN: LSN(10))
        let wish = DesiredPhysicalSlot(position: LSN(20), isExpectedActive: false)
        #expect(plan(["b": wish], [slot]) == [.advancePhysical("b", to: LSN(20))])
        #expect(plan(["b": DesiredPhysicalSlot(position: LSN(5), isExpectedActive: false)], [slot]) == [])
        #expect(plan(["b": DesiredPhysicalSlot(position: LSN(20), isExpectedActive: true)], [slot]) == [])
    }

    @Test func `a useless slot is made anew`() {
        let lost = ExistingSlot(name: "b", restartLSN: nil, isLost: true)
        #expect(plan(["b": DesiredPhysicalSlot()], [lost]) == [.drop("b", because: .walLost), .createPhysical("b")])
        let unreserved = ExistingSlot(name: "b", restartLSN: nil)
        #expect(
            plan(["b": DesiredPhysicalSlot()], [unreserved]) == [
                .drop("b", because: .reservesNoWAL), .createPhysical("b"),
            ])
        let logical = ExistingSlot(name: "b", kind: .logical(database: "d", plugin: "p"), restartLSN: LSN(1))
        #expect(
            plan(["b": DesiredPhysicalSlot()], [logical]) == [.drop("b", because: .wrongKind), .createPhysical("b")])
    }

    @Test func `a slot that holds back vacuum for nobody is made anew, once there is a leader`() {
        let slot = ExistingSlot(name: "b", restartLSN: LSN(1), holdsBackVacuum: true)
        let wish = DesiredPhysicalSlot(position: LSN(9), isExpectedActive: false)
        #expect(plan(["b": wish], [slot]) == [.drop("b", because: .holdsBackVacuum), .createPhysical("b")])
        #expect(plan(["b": wish], [slot], mayClean: false) == [])
    }
}
