// The choice of the replica that keeps the old cluster during a major upgrade, and the stored format of that choice.

import PatroniClusterModel
import PatroniSupport
import Testing

@Suite struct ReplicaLinkPlanTests {
    private func plan(
        complete: [MemberName], tags: [MemberName: JSONObject] = [:], linking: [MemberName] = ["beta", "gamma"],
        linksLast: Bool = false
    ) -> ReplicaLinkPlan {
        var plan = ReplicaLinkPlan(members: linking, linksLastReplica: linksLast)
        plan.chooseReserve(
            among: complete.map { name in
                var member = Member.replica(name)
                member.tags.values = tags[name] ?? [:]
                return member
            })
        return plan
    }

    @Test func `one of two complete replicas waits for the other`() {
        let plan = plan(complete: ["beta", "gamma"])
        #expect([plan.turn(of: "beta"), plan.turn(of: "gamma")] == [.now, .afterAnotherReplica])
    }

    @Test func `the only complete replica links first only by the operator's choice`() {
        #expect(plan(complete: ["beta"]).turn(of: "beta") == .onlyIfRedundant)
        #expect(plan(complete: ["beta"], linksLast: true).turn(of: "beta") == .now)
    }

    @Test(arguments: [["nosync": true], ["nofailover": true], ["replicatefrom": "gamma"]] as [JSONObject])
    func `the reserve is the replica that the primary needs least`(tags: JSONObject) {
        #expect(plan(complete: ["beta", "gamma"], tags: ["beta": tags]).reserve == "beta")
        #expect(plan(complete: ["beta", "gamma"], tags: ["beta": tags], linking: ["beta"]).reserve == "gamma")
    }

    @Test func `the stored format`() throws {
        let text = """
            {"version":17,"step":"open","attempts":1,"linking":{"members":["beta","gamma"],"last":false,\
            "bundle":{"sha256":"ab","checkpoint":"0/3000028","control":["7","0/3000028"],\
            "segment":"000000020000000000000005"},"reserve":"gamma"}}
            """
        let upgrade = try #require(MajorUpgrade(stored: text))
        #expect(upgrade.linking?.bundle?.finalCheckpoint == LSN(0x300_0028) && upgrade.linking?.reserve == "gamma")
        #expect(try JSON.parse(upgrade.storedText) == JSON.parse(text))
        #expect(MajorUpgrade(stored: text.replacing("000000020000000000000005", with: "../x"))?.linking?.bundle == nil)
    }
}
