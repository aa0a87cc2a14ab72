// The start of a primary that was shut down cleanly, while the leader lock is free.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Clean restart") struct CleanRestartTests {
    private static let stopped = Observation.crashedPrimary.unlocked.with { $0.timelineContinuation = .desirable }
        .control { ($0.state, $0.checkpoint) = (.shutDown, LSN(100)) }.cluster { $0.status.leaderLSN = LSN(100) }

    private static func startsAsReplica(_ sentence: String, _ observation: Observation, peer: PeerStatus? = nil) -> Row
    {
        Row(
            sentence, observation, world: { $0.peers = [peer ?? .silent("beta")] },
            fires: "recovery/start-as-secondary", then: .begins(.start(.standby(.nobody))))
    }

    static let rows: [Row] = [
        Row(
            "the last leader acquires the lock before it starts", stopped, world: { $0.peers = [.silent("beta")] },
            fires: "recovery/continue-as-primary", doing: [.acquireLeaderLock], then: .settles(.healthiestInLeaderRace)),
        Row(
            "a replica that is behind is no obstacle", stopped, world: { $0.peers = [.standby("beta", at: 90)] },
            fires: "recovery/continue-as-primary", doing: [.acquireLeaderLock], then: .settles(.healthiestInLeaderRace)),
        Row(
            "in failsafe mode, it waits for an absent member",
            stopped.settings { $0.isFailsafeModeEnabled = true }.cluster { $0.failsafe = ["alpha": "", "beta": ""] }
                .with { $0.failsafe.startedAt = .start }, world: { $0.peers = [.silent("beta")] },
            fires: "recovery/continue-as-primary", then: .settles(.mayHaveFailsafePromise(["beta"]))),
        startsAsReplica("a replica has all WAL", stopped, peer: .standby("beta", at: 220)),
        startsAsReplica("a member is on a later timeline", stopped, peer: .standby("beta", at: 90, timeline: 2)),
        Row(
            "the start waits for the examination", stopped.with { $0.timelineContinuation = .undecided },
            fires: "recovery/continue-as-primary", then: .settles(.examiningStoppedPrimary)),
        startsAsReplica(
            "there are no unlogged tables, or the archive has later WAL", stopped.with { $0.timelineContinuation = nil }
        ),
        startsAsReplica("the primary has crashed", stopped.control { $0.state = .inProduction }),
        startsAsReplica("the data is an older copy", stopped.cluster { $0.status.leaderLSN = LSN(101) }),
        startsAsReplica("the DCS has no LSN", stopped.cluster { $0.status.leaderLSN = nil }),
        startsAsReplica("a timeline was reserved", stopped.cluster { $0.newestReservedTimeline = Timeline(2) }),
        startsAsReplica("another member was promoted", stopped.history(2)),
        startsAsReplica("/sync names another leader", stopped.cluster { $0.sync.leader = "beta" }),
        startsAsReplica("the member is tagged nofailover", stopped.tagged("nofailover")),
        Row(
            "without the DCS, the read-only start waits", stopped.storeSilent, fires: "store-silent/wait",
            then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "that wait ends after ttl", stopped.storeSilent, memory: { $0.stoppedSince = .start - .seconds(30) },
            fires: "store-silent/demoted", then: .begins(.start(.standby(.nobody)))),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `a promotion between the election and the start is detected`() {
        let snapshot = LeaderRaceSnapshot(.healthy)
        var (reserved, claimed) = (Cluster.healthy, Cluster.healthy)
        (reserved.newestReservedTimeline, claimed.sync.leader) = (Timeline(2), "beta")
        #expect(snapshot.evidenceAgainstContinuingTimeline(in: .healthy) == nil)
        #expect(snapshot.evidenceAgainstContinuingTimeline(in: reserved) != nil)
        #expect(snapshot.evidenceAgainstContinuingTimeline(in: claimed) != nil)
    }
}
