// The election while the best candidate's agent has not reached the DCS since it started.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Peer without the DCS") struct PeerWithoutDCSTests {
    private static let replica = Observation.standby.server(.standby(streaming: false)).unlocked
    private static let ahead = PeerStatus.standby("gamma", at: 101).with { $0.hasNeverReachedDCS = true }
    private static let quorum = replica.settings { $0.synchronousMode = .quorum }
        .cluster { $0.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"]) }

    static let rows: [Row] = [
        Row(
            "the peer has time to reconnect", replica, memory: { $0.leaderLockFreeSince = .start - .seconds(19) },
            world: { $0.peers = [ahead] }, fires: "leader-race/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "the wait ends after loop_wait plus retry_timeout", replica,
            memory: { $0.leaderLockFreeSince = .start - .seconds(21) }, world: { $0.peers = [ahead] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a voter that might have acknowledged commits still prevents the promotion", quorum,
            memory: { $0.leaderLockFreeSince = .start - .seconds(21) }, world: { $0.peers = [ahead] },
            fires: "leader-race/too-few-votes", then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "a primary still prevents the promotion", replica,
            memory: { $0.leaderLockFreeSince = .start - .seconds(21) },
            world: { $0.peers = [ahead.with { $0.isInRecovery = false }] }, fires: "leader-race/primary-alive",
            then: .settles(.primaryStillAlive("gamma"))),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `only a reported zero makes the peer ineligible`() {
        func obstacle(lastSeen: JSON?) -> PromotionObstacle? {
            var page: JSONObject = ["role": "replica", "xlog": ["received_location": 100]]
            page["dcs_last_seen"] = lastSeen
            let peer = PeerStatus(name: "gamma", response: PeerResponse(statusPage: .object(page)))
            return Election(withoutLeaderOf: Cluster(), ClusterSettings(), replicas: [peer]).failoverObstacle(
                of: "gamma")
        }
        #expect(obstacle(lastSeen: .int(0)) == .withoutDCS)
        #expect(obstacle(lastSeen: .int(1_795_262_400)) == nil)
        #expect(obstacle(lastSeen: nil) == nil)
    }
}
