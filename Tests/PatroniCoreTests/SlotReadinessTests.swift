// When a copied logical slot can be relied on after a failover.
// Facts: HA-275.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct SlotReadinessTests {
    private func judge(
        _ readiness: inout LogicalSlotFailoverSafety, ours: UInt32?, there: UInt32 = 100, here: UInt32 = 110
    ) -> [String] {
        readiness.markNewlySafeSlots(
            physicalSlotCatalogXmin: ours.map { TransactionID($0) }, primary: ["l": TransactionID(there)],
            local: ["l": TransactionID(here)])
    }

    @Test func `it is safe once our slot on the primary holds back what it needs, and nothing went before`() {
        var readiness = LogicalSlotFailoverSafety()
        #expect(readiness.slotsNotYetSafe(among: ["l"]) == ["l"])
        // No feedback has arrived yet.
        #expect(judge(&readiness, ours: nil) == [])
        #expect(judge(&readiness, ours: 105) == ["l"])
        #expect(readiness.slotsNotYetSafe(among: ["l"]) == [])
        #expect(judge(&readiness, ours: 106) == [])
        readiness.resetRecopiedSlots(["l"])
        #expect(readiness.slotsNotYetSafe(among: ["l"]) == ["l"])
    }

    @Test func `rows that the primary may have removed already, or may remove now, leave doubts`() {
        var readiness = LogicalSlotFailoverSafety()
        // The primary's own slot had gone further when our feedback began: what lies between is gone there, and soon here.
        #expect(judge(&readiness, ours: 105, there: 108) == [])
        // What counts is where it was then.
        #expect(judge(&readiness, ours: 107, there: 200) == [])
        #expect(judge(&readiness, ours: 111) == [])
        #expect(judge(&readiness, ours: 109) == ["l"])
    }

    @Test func `numbers begin anew`() {
        #expect(TransactionID(5).isNewer(than: TransactionID(UInt32.max - 5)))
        #expect(!TransactionID(5).isNewer(than: TransactionID(5)))
        #expect(TransactionID("0") == nil && TransactionID(nil) == nil && TransactionID("7") == TransactionID(7))
    }

    @Test func `a member behind another one is spoken for by that one's slot`() {
        func member(_ name: String, behind other: String? = nil) -> Member {
            var member = Member(name: MemberName(name))
            member.tags = Tags(other.map { ["replicatefrom": .string($0)] } ?? [:])
            return member
        }
        var cluster = Cluster()
        cluster.leader = Leader(name: "a")
        cluster.members = [
            member("a"), member("b", behind: "a"), member("c", behind: "b"), member("x", behind: "y"),
            member("y", behind: "x"),
        ]
        func speaker(_ name: String) -> MemberName? {
            cluster.member(MemberName(name)).map { cluster.topmostReplicaInCascade(of: $0.name, tags: $0.tags) }
        }
        #expect(speaker("b") == "b" && speaker("c") == "b")
        // A circle has no end, and the search has one.
        #expect(speaker("x") != nil)
    }
}
