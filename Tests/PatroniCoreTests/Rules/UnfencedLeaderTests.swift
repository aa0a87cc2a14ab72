// The election after maintenance mode, in which nothing fences a leader whose agent has stopped.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("Unfenced former leader") struct UnfencedLeaderTests {
    static let rule = "leader-race/unfenced-former-leader"
    static let resumed = Observation.standby.unlocked.with {
        $0.lastClusterWithLeader?.change("alpha") { $0.isPaused = true }
    }

    static let rows: [Row] = [
        Row(
            "a server that runs without its agent postpones the election", resumed,
            world: { $0.isFormerLeaderServerRunning = true }, fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "quorum standbys keep confirming the commits of that server",
            resumed.settings { $0.synchronousMode = .quorum }
                .cluster { $0.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"]) },
            world: { $0.isFormerLeaderServerRunning = true }, fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "a former leader whose server is down is replaced", resumed, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a former leader whose agent reports a replica is replaced", resumed,
            world: {
                $0.isFormerLeaderServerRunning = true
                $0.peers = [.standby("alpha"), .standby("gamma")]
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a former leader that was not in maintenance mode is replaced", Observation.standby.unlocked,
            world: { $0.isFormerLeaderServerRunning = true }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a manual failover overrides the check", resumed.asked(.failover(to: "beta")),
            world: { $0.isFormerLeaderServerRunning = true }, fires: "leader-race/we-are-the-candidate",
            doing: [.acquireLeaderLock, .clearFailoverRequest], then: .begins(.promote)),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }
}
