// Sites in the member table, in `what-if` and in rolling restarts.
// Facts: NEXT-007, NEXT-008, NEXT-009, NEXT-016.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@testable import PatroniControl

@Suite struct SiteCommandTests {
    private func cluster(other: String) -> ClusterView {
        let request = #"{"leader":"one","scheduled_at":"2027-01-01T10:00:00+00:00","site":"dc2"}"#
        return view("shop", ["members/one": #"{"site":"dc1"}"#, "members/two": other, "failover": request])
    }

    @Test func `a common site is in the title, and different sites are in a column`() {
        let common = MemberTable(view: cluster(other: #"{"site":"dc1"}"#)).text()
        #expect(common.contains(" Site: dc1, Cluster: shop ") && !common.contains("| Site"))
        #expect(common.contains("to: site dc2"))
        let filtered = MemberTable(view: cluster(other: "{}"), site: "dc1").text()
        #expect(filtered.contains("| Site | Member") && filtered.contains("| dc1  | one") && !filtered.contains("two"))
        #expect(MemberTable(view: cluster(other: "{}"), layout: .list(.tsv)).text().hasPrefix("Cluster\tSite\tMember"))
    }

    @Test func `what-if distinguishes a site from a member`() {
        #expect(WhatIfArguments(["shop", "site", "dc1", "dies"])?.query == .event(.siteFailure("dc1")))
        #expect(WhatIfArguments(["site", "dies"])?.query == .event(.hostFailure("site")))
    }

    @Test func `a local replica cannot replace the last remote standby in a rolling restart`() throws {
        let settings: JSONObject = [
            "synchronous_mode": true, "synchronous_mode_strict": true, "synchronous_cross_site": "remote_only",
        ]
        let cluster = RestartCluster(settings, synchronous: ["pg2"]).setting("site", "dc1").setting(
            "site", "dc2", on: "pg2")
        #expect(try cluster.survey().isLastSynchronousStandby("pg2"))
        let bothRemote = try cluster.setting("site", "dc2", on: "pg3").survey()
        #expect(!bothRemote.isLastSynchronousStandby("pg2") && bothRemote.candidate == nil)
        #expect(try cluster.setting("site", "dc3", on: "pg3").survey().candidate?.name == "pg2")
    }
}
