// A major upgrade in the rules: who converts, who copies, and that the old database never leads again.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

extension Observation {
    fileprivate func upgrade(_ change: (MajorUpgrade) -> MajorUpgrade) -> Observation {
        cluster { $0.upgrade = change(MajorUpgrade(UpgradeRequest(version: 17)).startingAttempt(by: "alpha")) }
    }
    fileprivate var upgraded: Observation { upgrade { $0.activatingDatabase(.foreign, insteadOf: .ours) } }
}

@Suite("A major upgrade") struct UpgradingTests {
    static let rows: [Row] = [
        Row(
            "the primary keeps leading while it prepares the new cluster", .primary.upgrade { $0 },
            fires: "holding-the-lock/no-action", then: .settles(.leading)),
        Row(
            "it converts the database once the new cluster is prepared", .primary.upgrade { $0.advanced(to: .stop) },
            fires: "upgrading/convert", then: .begins(.majorUpgrade)),
        Row(
            "another leader does not continue the attempt of the former leader",
            .standby.server(.primary()).ledBy("beta").upgrade { $0.advanced(to: .convert) },
            fires: "holding-the-lock/no-action", then: .settles(.leading)),
        Row(
            "not in maintenance mode", .primary.paused.upgrade { $0.advanced(to: .stop) },
            fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "nor after it has failed", .primary.upgrade { $0.advanced(to: .failed, problem: "no space") },
            fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "standbys follow meanwhile, and serve readers", .standby.upgrade { $0.advanced(to: .convert) },
            fires: "following/streams", then: .settles(.following(leader: "alpha"))),
        Row(
            "a standby with the old database copies the new primary", .standby.upgraded, fires: "upgrading/copy-anew",
            then: .begins(.reinitialize(from: .leader("alpha")))),
        Row(
            "so does a member that was away, long after the upgrade",
            .stoppedStandby.upgrade { $0.activatingDatabase(.foreign, insteadOf: .ours).advanced(to: .done) }
                .cluster { $0.initialize = .done(.foreign) },
            fires: "upgrading/copy-anew", then: .begins(.reinitialize(from: .leader("alpha")))),
        Row(
            "not at once again", .standby.upgraded, memory: { $0.cloneFailure = .init(reason: "no", at: .start) },
            fires: "upgrading/retry-later", then: .settles(.cloneFailed("no"))),
        Row(
            "while nobody leads it keeps its data, and doesn't race", .standby.unlocked.upgraded,
            fires: "upgrading/wait", then: .settles(.dataPredatesMajorUpgrade)),
        Row(
            "nor as the candidate of a failover in maintenance mode",
            .standby.unlocked.paused.upgraded.cluster { $0.failover = FailoverRequest(leader: nil, candidate: "beta") },
            fires: "upgrading/wait", then: .settles(.dataPredatesMajorUpgrade)),
        Row(
            "a stopped leader with the old database lets the key go", .crashedPrimary.upgraded,
            fires: "upgrading/let-the-key-go", doing: [.releaseLeaderLock], then: .settles(.dataPredatesMajorUpgrade)),
        Row(
            "a running one is stopped", .primary.upgraded, fires: "upgrading/old-primary",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "a start with the old database would never end", .stoppedStandby.upgraded.busy(.start(.standby(.nobody))),
            fires: "job-in-progress/old-database", doing: [.cancelJob], then: .settles(.recheckingAfterJobCancellation)),
        Row(
            "a plan from before the cluster was made anew means nothing",
            .standby.foreign.upgraded.cluster { $0.initialize = .done(.foreign) }, fires: "following/streams",
            then: .settles(.following(leader: "alpha"))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test func `after the upgrade an old database is no rival, however long its WAL is`() {
        let now = Observation.standby.foreign.unlocked.upgraded
        let old = PeerStatus.standby("gamma", at: 5000).with { $0.systemIdentifier = .ours }
        let row = Row(
            "the new database leads again", now, world: { $0.peers = [old] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote))
        row.check()
    }
}
