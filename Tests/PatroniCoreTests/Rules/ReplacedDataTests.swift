// Facts in the DCS that describe data which no longer exists: `/sync` after a rebuild, and the history after pg_upgrade.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Replaced data") struct ReplacedDataTests {
    private static let replica = Observation.standby.server(.standby(streaming: false)).unlocked
    private static let unlisted = replica.settings { $0.synchronousMode = .on }
        .cluster { $0.sync = SyncState(leader: "alpha", standbys: []) }
        .cluster { $0.change("alpha") { $0 = $0.tagged("nosync") } }
    private static let rebuilt = unlisted.with { ($0.me, $0.isUnconfirmedClone) = ("alpha", true) }
    private static let clone = PeerStatus.standby("alpha", at: 90).with { $0.isUnconfirmedClone = true }
    private static let upgraded = Observation.stoppedStandby.unlocked.history(3).cluster { $0.initialize = .absent }
    private static let outdated = replica.history(2).settings { $0.allowsOlderTimeline = true }

    static let rows: [Row] = rebuildRows + timelineRows

    private static let rebuildRows: [Row] = [
        Row(
            "a rebuilt leader is subject to the lag limit", rebuilt.cluster { $0.status.leaderLSN = LSN(5_000_100) },
            fires: "leader-race/not-synchronous", then: .settles(.unconfirmedClone)),
        Row(
            "a rebuilt leader is subject to the timeline check", rebuilt.history(2),
            fires: "leader-race/too-far-behind", then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(2)))
        ),
        Row(
            "a rebuilt leader yields to an unlisted member with more WAL", rebuilt,
            world: { $0.peers = [.standby("beta", at: 101)] }, fires: "leader-race/too-far-behind",
            then: .settles(.peerIsAhead("beta"))),
        Row(
            "a rebuilt leader waits for a member that is starting",
            rebuilt.cluster { $0.change("beta") { $0.state = .starting } }, world: { $0.peers = [.silent("beta")] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("beta"))),
        Row(
            "that wait begins after a rebuild that has outlasted primary_start_timeout",
            rebuilt.cluster { $0.change("beta") { $0.state = .starting } },
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(3600)
                $0.update(with: rebuilt.server(.starting))
            }, world: { $0.peers = [.silent("beta")] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("beta"))),
        Row(
            "a rebuilt leader yields to a member with more WAL that cannot be elected",
            rebuilt.cluster { $0.change("beta") { $0 = $0.tagged("nofailover") } },
            world: { $0.peers = [.standby("beta", at: 101)] }, fires: "leader-race/too-far-behind",
            then: .settles(.peerIsAhead("beta"))),
        Row(
            "a rebuilt leader that has caught up is promoted", rebuilt, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "the unlisted member with more WAL is promoted instead", unlisted, world: { $0.peers = [clone] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "if all listed members were rebuilt, the most advanced one is promoted",
            unlisted.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) }.with {
                $0.isUnconfirmedClone = true
            },
            world: { $0.peers = [clone] }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "with quorum commit too", unlisted.settings { $0.synchronousMode = .quorum }, world: { $0.peers = [clone] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "an unlisted member yields to a rebuilt leader with more WAL", unlisted,
            world: { $0.peers = [clone.with { $0.position = LSN(101) }] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("alpha"))),
        Row(
            "an unlisted member is not promoted while the leader has its own data", unlisted,
            world: { $0.peers = [.standby("alpha", at: 90)] }, fires: "leader-race/not-synchronous",
            then: .settles(.notSynchronous)),
    ]

    private static let timelineRows: [Row] = [
        Row(
            "a new database resets the history", upgraded, fires: "identity/other-database",
            doing: [.registerNewDatabase(.ours)], then: .settles(.registeringNewDatabase)),
        Row(
            "a database that belongs to the history keeps it",
            upgraded.with {
                $0.dcsRollback = DCSRollback(syncBeforeRollback: .none)
                $0.dcsRollback?.systemIdentifier = .ours
                $0.lastClusterWithLeader = nil
            }, fires: "identity/name-the-cluster", doing: [.writeInitializeKey(.ours)],
            then: .begins(.start(.standby(.nobody)))),
        Row(
            "check_timeline: false allows an older timeline", outdated, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a member on the current timeline still takes precedence", outdated,
            world: { $0.peers = [.standby("gamma", at: 60, timeline: 2)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "members on the same older timeline compare their LSNs", outdated,
            world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "a postponed promotion on an older timeline is repeated", replica.history(2).ledBy("beta").lease(20),
            memory: { $0.recordJobStart(.promote, at: .start) }, fires: "holding-the-lock/promote",
            then: .begins(.promote)),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `resetting the history of another database is not a DCS rollback`() throws {
        var detector = DCSRollbackDetector()
        detector.observe(
            try #require(Situation(Self.upgraded, RuleState()).cluster), me: "beta", at: .start, ClusterSettings())
        #expect(!detector.hasSeenNewerState(than: .healthy, ClusterSettings()))
    }

    @Test func `a returning leader loses that status with a rebuild, and with the cluster's role`() {
        let rebooted = Observation.crashedPrimary.noLease.with { $0.nameConflict = .lockHeldByOtherAgent }
        var returning = RuleState()
        returning.update(with: rebooted)
        #expect(returning.recoveringAsLeaderSince != nil)
        var rebuilt = returning
        rebuilt.recordJobEnd(.reinitialize(from: .backup), .succeeded, at: .start, settings: ClusterSettings())
        #expect(rebuilt.recoveringAsLeaderSince == nil)
        var demoted = returning
        demoted.update(with: Observation.crashedPrimary.noLease.ofStandbyCluster)
        #expect(demoted.recoveringAsLeaderSince == nil)
    }

    @Test func `the facts about the local WAL end with the data`() {
        for replaced in [Observation.empty, Observation.stoppedStandby.foreign] {
            var state = RuleState()
            state.update(with: .crashedPrimary)
            #expect(state.ownTimeline != nil)
            state.update(with: replaced)
            #expect(state.ownTimeline == nil)
        }
    }
}
