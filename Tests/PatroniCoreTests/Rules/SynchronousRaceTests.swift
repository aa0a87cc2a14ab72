// Nobody holds the leader key, and commits waited for standbys: only those may take it who miss none.
// Facts: HA-099, HA-102.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Leader race with synchronous replication") struct SynchronousRaceTests {
    /// It has left the former leader, so that its own vote counts.
    static func beta(_ mode: SynchronousMode, _ sync: SyncState) -> Observation {
        Observation.standby.unlocked.settings { $0.synchronousMode = mode }.cluster { $0.sync = sync }
            .server(.standby(streaming: false))
    }

    static let quorum = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])

    static func alpha(_ mode: SynchronousMode, _ sync: SyncState) -> Observation {
        Observation.primary.unlocked.settings { $0.synchronousMode = mode }.cluster { $0.sync = sync }
    }

    static let rows: [Row] = [
        Row(
            "a synchronous standby may lead", beta(.on, SyncState(leader: "alpha", standbys: ["beta"])),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "another one may not: commits may be missing", beta(.on, SyncState(leader: "alpha", standbys: ["gamma"])),
            fires: "leader-race/not-synchronous", then: .settles(.notSynchronous)),
        Row(
            "unless an operator chooses it",
            beta(.on, SyncState(leader: "alpha", standbys: ["gamma"])).asked(.failover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "the failed leader may be ahead: nobody was promised that",
            beta(.on, SyncState(leader: "alpha", standbys: ["beta"])),
            world: { $0.peers = [.standby("alpha", at: 200)] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "/sync names us as its leader: nobody has led since, though the history knows another timeline of our number",
            beta(.on, SyncState(leader: "beta", standbys: [])).history(2, by: "gamma", "noon")
                .server(.standby(timeline: 2)).begun(at: 50, "later"),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "an asynchronous member that is ahead does not count",
            beta(.on, SyncState(leader: "alpha", standbys: ["beta"])),
            world: { $0.peers = [.standby("gamma", at: 200)] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a new clone is not promoted on the strength of its previous data's entry in /sync",
            beta(.on, SyncState(leader: "alpha", standbys: ["beta"])).with { $0.isUnconfirmedClone = true },
            fires: "leader-race/not-synchronous", then: .settles(.unconfirmedClone)),
        Row(
            "quorum commit: a new clone does not vote", beta(.quorum, quorum),
            world: { $0.peers = [.silent("alpha"), .standby("gamma", at: 50).with { $0.isUnconfirmedClone = true }] },
            fires: "leader-race/too-few-votes", then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: a nofailover voter that is ahead does not block a member with enough votes",
            beta(.quorum, SyncState(leader: "alpha", quorum: 0, standbys: ["beta", "gamma"]))
                .cluster { $0.change("gamma") { $0 = $0.tagged("nofailover") } },
            world: { $0.peers = [.silent("alpha"), .standby("gamma", at: 200)] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "quorum commit: it does if it might be the only one to have confirmed a commit",
            beta(.quorum, quorum).cluster { $0.change("gamma") { $0 = $0.tagged("nofailover") } },
            world: { $0.peers = [.silent("alpha"), .standby("gamma", at: 200)] },
            fires: "leader-race/too-few-votes", then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: enough voters are not ahead",
            beta(.quorum, quorum), fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)
        ),
        Row(
            "quorum commit: who still receives may confirm something more, so it leaves the former leader first",
            beta(.quorum, quorum).server(.standby()), fires: "leader-race/leave-the-former-leader",
            doing: [.disconnectUpstream], then: .settles(.disconnectingFromFormerLeader)),
        Row(
            "quorum commit: a voter that still receives is not counted yet",
            beta(.quorum, quorum).cluster { $0.change("gamma") { $0.sealedFailoverStatus = SealedFailoverStatus() } },
            world: { $0.peers = [.standby("gamma").with { $0.isReceivingWAL = true }] },
            fires: "leader-race/too-few-votes", then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: Patroni's members never leave, and are counted as they are", beta(.quorum, quorum),
            world: { $0.peers = [.standby("gamma").with { $0.isReceivingWAL = true }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "quorum commit: too few voters answer",
            beta(.quorum, quorum),
            world: { $0.peers = [.silent("gamma")] }, fires: "leader-race/too-few-votes",
            then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: who is no voter needs one more",
            beta(.quorum, SyncState(leader: "alpha", quorum: 1, standbys: ["gamma"])),
            fires: "leader-race/too-few-votes", then: .settles(.tooFewVotes(1, quorum: 2))),
        Row(
            "the quorum of the key counts although the mode has been switched since",
            beta(.on, quorum),
            world: { $0.peers = [.silent("gamma")] }, fires: "leader-race/too-few-votes",
            then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: the old leader comes back alone",
            beta(.quorum, SyncState(leader: "beta", quorum: 1, standbys: ["gamma"])),
            world: { $0.peers = [.silent("gamma")] }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "quorum commit: no voter is on the later timeline, so it holds nothing that was promised",
            beta(.quorum, SyncState(leader: "beta", standbys: [])),
            world: { $0.peers = [.standby("gamma", at: 50, timeline: 2)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "but a primary goes on writing, voter or not",
            beta(.quorum, SyncState(leader: "beta", standbys: [])),
            world: { $0.peers = [.primary("gamma", at: 50)] }, fires: "leader-race/primary-alive",
            then: .settles(.primaryStillAlive("gamma"))),
        Row(
            "somebody else has put itself into the key and led since: a primary outside is the past",
            alpha(.quorum, SyncState(leader: "gamma", standbys: ["beta"])),
            fires: "leader-race/not-synchronous-primary",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "chosen by an operator, it crashed before it led: nobody else may, however far it is behind",
            beta(.on, SyncState(leader: "beta", standbys: [])).cluster { $0.status.leaderLSN = LSN(9_000_000) },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a primary in it takes its key back", alpha(.on, SyncState(leader: "alpha", standbys: [])),
            fires: "leader-race/won-as-primary", doing: [.acquireLeaderLock], then: .settles(.acquiredLockAsPrimary)),
        Row(
            "so does one before the first synchronous standby", alpha(.on, .none),
            fires: "leader-race/won-as-primary", doing: [.acquireLeaderLock], then: .settles(.acquiredLockAsPrimary)),
        Row(
            "paused: a primary outside is not stopped", alpha(.on, SyncState(leader: "gamma", standbys: [])).paused,
            fires: "leader-race/won-as-primary", doing: [.acquireLeaderLock], then: .settles(.acquiredLockAsPrimary)),
        Row(
            "paused: one whose standbys have given it up gets no key, though it was the first to ask",
            alpha(.on, SyncState(leader: "gamma", standbys: [])).paused.with {
                $0.sealedFailover.isReplacedAsLeader = true
            },
            fires: "leader-race/paused-replaced-primary", then: .settles(.primaryWithoutLockWhilePaused)),
        Row(
            "a voter on a later timeline gives no vote, however short its log",
            beta(.quorum, quorum),
            world: { $0.peers = [.standby("gamma", at: 50, timeline: 2)] }, fires: "leader-race/too-few-votes",
            then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "one on an older timeline is not ahead, however long, but gives no vote either",
            beta(.quorum, quorum)
                .server(.standby(timeline: 2, streaming: false)),
            world: { $0.peers = [.standby("gamma", at: 200)] }, fires: "leader-race/too-few-votes",
            then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "quorum commit: the candidate of a switchover needs its votes too",
            beta(.quorum, quorum)
                .asked(.switchover(to: "beta")),
            world: { $0.peers = [.silent("gamma")] }, fires: "leader-race/too-few-votes",
            then: .settles(.tooFewVotes(0, quorum: 1))),
        Row(
            "with votes it takes the key",
            beta(.quorum, quorum)
                .asked(.switchover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "quorum commit: an operator's failover goes to anybody",
            beta(.quorum, SyncState(leader: "alpha", quorum: 1, standbys: ["gamma", "delta"]))
                .asked(.failover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test(arguments: [(0, 50), (5, 200)])
    func `a voter that is slow to disconnect is polled less often`(seconds: Int, milliseconds: Int) {
        let observation = Self.beta(.quorum, Self.quorum)
            .cluster { $0.change("gamma") { $0.sealedFailoverStatus = SealedFailoverStatus() } }
        var state = RuleState()
        state.leaderLockFreeSince = observation.now - .seconds(seconds)
        let world = World(peers: [.standby("gamma").with { $0.isReceivingWAL = true }])
        #expect(Transcript.of(observation, state, world).again == .milliseconds(milliseconds))
    }
}
