// Sites in elections, switchovers, cloning and the DCS keys. alpha and gamma are in dc1, and beta is in dc2.
// Facts: NEXT-003, NEXT-005, NEXT-006, NEXT-010 to NEXT-019, NEXT-037, NEXT-048.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct SiteTests {
    private static func place(_ cluster: inout Cluster) {
        cluster.members = zip(cluster.members, ["dc1", "dc2", "dc1"] as [Site]).map { $0.located(in: $1) }
        cluster.status.currentSite = "dc1"
    }

    private static func peers(_ world: inout World) {
        world.peers = [.silent("alpha"), PeerStatus.standby("gamma").with { $0.site = "dc1" }]
    }
    private static func request(_ site: Site) -> FailoverRequest {
        FailoverRequest(leader: "alpha", candidate: nil, site: site)
    }
    private static let beta = Observation.standby.unlocked.cluster(place).with { $0.site = "dc2" }
    private static let outranked = beta.cluster { $0.change("gamma") { $0 = $0.tagged("failover_priority", 5) } }

    static let rows: [Row] = [
        Row(
            "the last leader's site wins a tie, even against a higher priority", beta.tagged("failover_priority", 9),
            world: peers,
            fires: "leader-race/peer-is-preferred", then: .settles(.peerIsInPreferredSite("gamma", "dc1"))),
        Row(
            "more WAL wins against the site", beta.server(.standby(at: 101)), world: peers,
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a preferred member that does not take over is not waited for", beta,
            memory: { $0.yieldingSince = .start - .seconds(10) }, world: peers,
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "the requested site wins against the last site and its priorities", outranked.asked(request("dc2")),
            world: peers,
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest], then: .begins(.promote)
        ),
        Row(
            "a switchover leaves the last site even if its target has failed", outranked.asked(request("dc3")),
            world: peers,
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest], then: .begins(.promote)
        ),
    ]

    @Test(arguments: rows) func election(_ row: Row) { row.check() }

    @Test func `the leader steps down only for a candidate in the requested site`() {
        let leader = Observation.primary.cluster(Self.place).asked(Self.request("dc2"))
        #expect(Transcript.of(leader).path.contains("switching-over/hand-over"))
        let refused = Transcript.of(leader, RuleState(), World(peers: [.silent("beta"), .standby("gamma")]))
        #expect(refused.path.contains("switching-over/nobody-can") && refused.jobs.isEmpty)
    }

    @Test func `a replica is cloned within its site if possible`() {
        var cluster = Cluster.healthy
        Self.place(&cluster)
        cluster.change("beta") { $0 = $0.tagged("clonefrom") }
        #expect(cluster.cloneSource(for: "new", in: "dc1", leader: "alpha") == .leader("alpha"))
        #expect(cluster.cloneSource(for: "new", in: "dc3", leader: "alpha") == .replica("beta"))
        cluster.change("gamma") { $0 = $0.tagged("clonefrom") }
        #expect(cluster.cloneSource(for: "new", in: "dc1", leader: "alpha") == .replica("gamma"))
        #expect(cluster.cloneSource(for: "new", leader: "alpha") == .replica("beta"))
    }

    @Test func `the keys have Patroni's format`() {
        let member = #"{"version":"4.1.5","site":"dc1","timeline":1}"#
        #expect(Member(name: "a", stored: member).json.text() == member)
        let status = #"{"optime":1,"retain_slots":["a"],"current_site":"dc1"}"#
        #expect(
            ClusterStatus(leaderLSN: LSN(1)).fillingMissingFields(from: ClusterStatus(stored: status)).json.text()
                == status)
        let sync = #"{"leader":"a","quorum":0,"sync_standby":"b","cross_site_mode":"remote_only"}"#
        #expect(SyncState(stored: sync, version: nil).json.text() == sync)
        #expect(SyncState(stored: sync, version: nil).recording(.any).json["cross_site_mode"] == nil)
        #expect(SyncState(stored: sync.replacing("remote_only", with: "future"), version: nil).standbys == ["b"])
        #expect(Self.request("dc2").json.text() == #"{"leader":"alpha","site":"dc2"}"#)
        #expect(FailoverRequest(stored: #"{"member":"b","site":"dc2"}"#, version: nil) == .failover(to: "b"))
        #expect(FailoverRequest(stored: #"{"site":"dc2"}"#, version: nil) == nil)
    }
}
