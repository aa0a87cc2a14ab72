// A DCS that was restored or re-created, and a leader lock that this agent has not won.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension Observation {
    /// alpha was the leader and gamma its synchronous standby. The restored DCS has the leader beta.
    fileprivate func restored(_ change: (inout DCSRollback) -> Void = { _ in }) -> Observation {
        var rollback = DCSRollback(syncBeforeRollback: SyncState(leader: "alpha", standbys: ["gamma"]))
        (rollback.leaderBeforeRollback, rollback.leaderInRestoredDCS) = ("alpha", "beta")
        if me == "alpha" { rollback.lockReclaimDeadline = .start + .seconds(10) }
        change(&rollback)
        return with { $0.dcsRollback = rollback }.settings { $0.synchronousMode = .on }
    }

    fileprivate func listing(_ leader: MemberName, _ standby: MemberName) -> Observation {
        settings { $0.synchronousMode = .on }.cluster { $0.sync = SyncState(leader: leader, standbys: [standby]) }
    }
}

@Suite("A restored DCS") struct RestoredDCSTests {
    private static let replaced = Observation.primary.cluster { $0.leader = Leader(name: "beta") }
    private static let election = Observation.standby.server(.standby(streaming: false)).unlocked
    private static let holder = Observation.standby.ledBy("beta")
    private static let newer = PeerStatus.standby("gamma", at: 200, timeline: 2).with { $0.systemIdentifier = .ours }

    private static func witness(at position: UInt64) -> PeerStatus {
        .standby("gamma", at: position).with {
            $0.syncBeforeDCSRestore = SyncState(leader: "alpha", standbys: ["gamma"])
        }
    }

    static let rows: [Row] = leaderRows + electionRows + lockRows

    private static let leaderRows: [Row] = [
        Row(
            "the primary takes its lock back", replaced.restored(), fires: "restored-dcs/reclaim",
            doing: [.reclaimLockAfterDCSRestore, .rewriteKeysAfterDCSRestore],
            then: .settles(.rewritingKeysAfterDCSRestore)),
        Row(
            "but not after its lease", replaced.restored { $0.lockReclaimDeadline = .start },
            fires: "following/second-primary",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "and not from a member that has acquired it since", replaced.restored { $0.leaderInRestoredDCS = "gamma" },
            fires: "following/second-primary", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "a leader that still has its lock repairs its keys", .primary.restored(), fires: "restored-dcs/repair",
            doing: [.rewriteKeysAfterDCSRestore], then: .settles(.leading)),
    ]

    private static let electionRows: [Row] = [
        Row(
            "an agent that starts with an empty DCS waits for a running primary",
            election.cluster { $0.configuration = nil },
            fires: "leader-race/primary-alive", then: .settles(.waitingForPrimaryInEmptyDCS(left: .seconds(30)))),
        Row(
            "the former leader can still have a lease",
            election.restored { $0.formerLeaderLeaseEnd = .start + .seconds(9) },
            fires: "leader-race/primary-alive",
            then: .settles(.waitingForOldLeaseAfterDCSRestore("alpha", left: .seconds(9)))),
        Row(
            "the forgotten history had a newer timeline",
            election.restored { $0.historyTimelineBeforeRollback = Timeline(2) },
            fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(2)))),
        Row(
            "an asynchronous replica leaves the election to a newer timeline with a lower LSN",
            election.restored().settings { $0.synchronousMode = .off },
            world: { $0.peers = [.standby("gamma", at: 50, timeline: 2)] }, fires: "leader-race/too-far-behind",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "the replica on that newer timeline is promoted",
            election.server(.standby(at: 50, timeline: 2, streaming: false)).restored().settings {
                $0.synchronousMode = .off
            },
            world: { $0.peers = [.standby("gamma", at: 100)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock, .rewriteKeysAfterDCSRestore], then: .settles(.rewritingKeysAfterDCSRestore)),
        Row(
            "a member outside the restored /sync is ahead", election.restored().listing("alpha", "beta"),
            world: { $0.peers = [.standby("gamma", at: 200)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "an asynchronous replica does not become eligible when /sync vanishes", election.restored(),
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] }, fires: "leader-race/too-few-votes",
            then: .settles(.mightLackCommitsAfterDCSRestore(["alpha", "gamma"]))),
        Row(
            "a rebuilt standby does not prove that this member has every commit", election.restored(),
            world: { $0.peers = [.silent("alpha"), .standby("gamma", at: 50).with { $0.isUnconfirmedClone = true }] },
            fires: "leader-race/too-few-votes",
            then: .settles(.mightLackCommitsAfterDCSRestore(["alpha", "gamma"]))),
        Row(
            "a member that was down learns the lost /sync from another member", election.listing("alpha", "beta"),
            world: { $0.peers = [.silent("alpha"), witness(at: 200)] }, fires: "leader-race/too-few-votes",
            then: .settles(.mightLackCommitsAfterDCSRestore(["alpha", "gamma"]))),
        Row(
            "and is promoted if that member has no more WAL", election.listing("alpha", "beta"),
            world: { $0.peers = [.silent("alpha"), witness(at: 100)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a member that was down learns of an upgrade from another member", election.listing("alpha", "beta"),
            world: {
                $0.peers = [
                    .silent("alpha"),
                    .standby("gamma", at: 50).with { $0.replacedData = .init(systemIdentifiers: [.ours]) },
                ]
            },
            fires: "leader-race/too-far-behind", then: .settles(.dataPredatesMajorUpgrade)),
        Row(
            "or of a restore", election.listing("alpha", "beta"),
            world: {
                $0.peers = [
                    .silent("alpha"),
                    .standby("gamma", at: 50).with { $0.replacedData = .init(beforeTimeline: Timeline(9)) },
                ]
            },
            fires: "leader-race/too-far-behind", then: .settles(.dataPredatesRestore)),
        Row(
            "even if it is the candidate of a manual failover", election.asked(.failover(to: "beta")),
            world: {
                $0.peers = [.standby("gamma", at: 50).with { $0.replacedData = .init(systemIdentifiers: [.ours]) }]
            }, fires: "leader-race/too-far-behind", then: .settles(.dataPredatesMajorUpgrade)),
        Row(
            "but is promoted if it has the data of both", election.listing("alpha", "beta"),
            world: {
                let replaced = ReplacedData(systemIdentifiers: [.foreign], beforeTimeline: Timeline(1))
                $0.peers = [.silent("alpha"), .standby("gamma", at: 50).with { $0.replacedData = replaced }]
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "an asynchronous replica is promoted if it has all WAL of the synchronous standby", election.restored(),
            fires: "leader-race/ask-the-others", doing: [.acquireLeaderLock, .rewriteKeysAfterDCSRestore],
            then: .settles(.rewritingKeysAfterDCSRestore)),
        Row(
            "or an operator chooses it", election.restored().asked(.failover(to: "beta")),
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock, .rewriteKeysAfterDCSRestore], then: .settles(.rewritingKeysAfterDCSRestore)),
        Row(
            "an agent that started after the restore finds a timeline that the DCS lacks",
            election.listing("alpha", "beta"), world: { $0.peers = [newer] }, fires: "leader-race/too-far-behind",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "unless its own timeline has replaced that one",
            election.listing("alpha", "beta").server(.standby(timeline: 3, streaming: false)).begun(at: 100).with {
                $0.lastTimelineSwitch?.timeline = Timeline(2)
            }, world: { $0.peers = [newer] }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
    ]

    private static let lockRows: [Row] = [
        Row(
            "a replica releases the lock that a restore has given it", holder.restored(),
            fires: "unverified-lock/restored", doing: [.releaseLeaderLock], then: .settles(.releasedLockAfterDCSRestore)
        ),
        Row(
            "a lock that it has not won does not make it a second primary", holder,
            world: { $0.peers = [.primary("alpha")] }, fires: "unverified-lock/not-eligible",
            doing: [.releaseLeaderLock],
            then: .settles(.releasedUnverifiedLock(.otherMemberStillPrimary("alpha")))),
        Row(
            "nor the leader while a member outside /sync has a newer timeline", holder.listing("beta", "alpha"),
            world: { $0.peers = [newer] }, fires: "unverified-lock/not-eligible", doing: [.releaseLeaderLock],
            then: .settles(.releasedUnverifiedLock(.behindOtherMember("gamma", ByteCount(100))))),
        Row(
            "a stopped former primary is not restarted after it was replaced", .crashedPrimary.noLease,
            world: { $0.peers = [newer] }, fires: "unverified-lock/not-eligible", doing: [.releaseLeaderLock],
            then: .settles(.releasedUnverifiedLock(.olderTimeline(Timeline(1))))),
        Row(
            "nor is data that an upgrade has replaced", holder,
            world: {
                $0.peers = [.standby("gamma", at: 50).with { $0.replacedData = .init(systemIdentifiers: [.ours]) }]
            },
            fires: "unverified-lock/not-eligible", doing: [.releaseLeaderLock],
            then: .settles(
                .releasedUnverifiedLock(.other("reports: " + Reason.dataPredatesMajorUpgrade.logLine(for: "beta"))))),
        Row("if no member is ahead, it is promoted", holder, fires: "unverified-lock/ask", then: .begins(.promote)),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    // MARK: detection

    private static func view(leader: MemberName?, sync standby: MemberName?, version: Int64, timeline: UInt32 = 1)
        -> Cluster
    {
        var cluster = Cluster.healthy
        cluster.leader = leader.map { Leader(name: $0) }
        cluster.sync = standby.map { SyncState(leader: leader, standbys: [$0], version: KeyVersion(version)) } ?? .none
        cluster.newestReservedTimeline = Timeline(timeline)
        return cluster
    }

    private static let settings = {
        var settings = ClusterSettings()
        settings.synchronousMode = .on
        return settings
    }()

    private static let current = view(leader: "alpha", sync: "gamma", version: 50, timeline: 2)

    private func detector(after view: Cluster? = nil) -> DCSRollbackDetector {
        var detector = DCSRollbackDetector()
        detector.observe(Self.current, me: "beta", at: .start, Self.settings)
        guard let view else { return detector }
        detector.recordRollback(to: view, at: .start, ttl: .seconds(30), reclaimDeadline: nil)
        detector.observe(view, me: "beta", at: .start, Self.settings)
        return detector
    }

    @Test func `an older version, a vanished key and an older timeline are rollbacks`() {
        #expect(
            detector().hasSeenNewerState(
                than: Self.view(leader: "alpha", sync: "beta", version: 49, timeline: 2), Self.settings))
        #expect(
            detector().hasSeenNewerState(
                than: Self.view(leader: "alpha", sync: nil, version: 0, timeline: 2), Self.settings))
        #expect(
            detector().hasSeenNewerState(than: Self.view(leader: "alpha", sync: "gamma", version: 50), Self.settings))
        #expect(detector().hasSeenNewerState(than: Cluster(), Self.settings))
        var withoutConfiguration = Self.current
        withoutConfiguration.configuration = nil
        #expect(detector().hasSeenNewerState(than: withoutConfiguration, Self.settings))
        #expect(!detector().hasSeenNewerState(than: Self.current, Self.settings))
        #expect(
            !detector().hasSeenNewerState(
                than: Self.view(leader: "gamma", sync: "beta", version: 51, timeline: 3), Self.settings))
    }

    @Test func `a leader that deletes /sync when synchronous mode is turned off is not a rollback`() {
        var off = Self.view(leader: "alpha", sync: nil, version: 0, timeline: 2)
        #expect(!detector().hasSeenNewerState(than: off, ClusterSettings()))
        off.configuration?.version = KeyVersion(60)
        #expect(!detector().hasSeenNewerState(than: off, Self.settings))
    }

    @Test func `the next agent process detects a rollback from the saved state`() throws {
        let text = detector().lastSeen.serialized(for: "shop/beta")
        let restarted = DCSRollbackDetector(lastSeen: try #require(try LastSeenDCSState(text, of: "shop/beta")))
        #expect(restarted.lastSeen == detector().lastSeen)
        let stale = Self.view(leader: "alpha", sync: "beta", version: 49, timeline: 2)
        #expect(restarted.hasSeenNewerState(than: stale, Self.settings))
        #expect(try LastSeenDCSState(text, of: "shop/gamma") == nil, "a base backup copies the file")
        #expect(throws: MalformedStateError.self) { try LastSeenDCSState(String(text.dropLast(5)), of: "shop/beta") }
    }

    @Test func `a member that has lost its saved state assumes a rollback until a leader is confirmed`() {
        var detector = DCSRollbackDetector.withLostState
        detector.observe(Self.current, me: "beta", at: .start, Self.settings)
        #expect(detector.rollback?.syncBeforeRollback == SyncState(leader: "beta", standbys: []))
        #expect(detector.rollback?.allowsReclaimingLock(from: nil, at: .start) == false)
        // A lock from a backup lasts up to one ttl.
        detector.observe(Self.current, me: "beta", at: .start + Self.settings.ttl, Self.settings)
        #expect(detector.rollback != nil)
        for seconds in [61, 62] {
            detector.observe(Self.current, me: "beta", at: .start + .seconds(seconds), Self.settings)
            #expect(detector.rollback == nil)
        }

        var withEmptyDCS = DCSRollbackDetector.withLostState
        withEmptyDCS.observe(Cluster(), me: "beta", at: .start, Self.settings)
        #expect(withEmptyDCS.rollback == nil)
    }

    @Test func `the format of the saved state is stable`() throws {
        let text = #"""
            {"owner":"shop/beta","sync":{"leader":"alpha","quorum":0,"sync_standby":"gamma"},"sync_version":"45",\#
            "config_version":"6","history_timeline":2,"newest_timeline":3,"system_identifier":"7723945336033991697",\#
            "leader":"alpha"}
            """#
        #expect(try #require(try LastSeenDCSState(text, of: "shop/beta")).serialized(for: "shop/beta") == text)
    }

    @Test func `a rollback lasts until a leader has rewritten /sync`() {
        let stale = Self.view(leader: "gamma", sync: "beta", version: 20)
        var detector = detector(after: stale)
        #expect(detector.rollback?.syncBeforeRollback == Self.current.sync)
        #expect(detector.rollback?.formerLeaderLeaseEnd == .start + .seconds(30))
        #expect(!detector.hasSeenNewerState(than: stale, Self.settings))
        detector.observe(
            Self.view(leader: "alpha", sync: "beta", version: 21), me: "beta", at: .start, Self.settings)
        #expect(detector.rollback == nil)
    }

    @Test func `a new cluster under the same name ends a rollback`() {
        var detector = detector(after: Cluster())
        var new = Self.view(leader: nil, sync: nil, version: 0)
        detector.observe(new, me: "beta", at: .start, Self.settings)
        #expect(detector.rollback != nil)
        new.initialize = .done(.foreign)
        detector.observe(new, me: "beta", at: .start, Self.settings)
        #expect(detector.rollback == nil)
    }

    @Test func `without a leader a vanished /sync is never forgotten`() {
        let empty = Self.view(leader: nil, sync: nil, version: 0, timeline: 2)
        var detector = detector(after: empty)
        detector.observe(empty, me: "beta", at: .start + .seconds(3600), Self.settings)
        #expect(detector.rollback?.syncBeforeRollback == Self.current.sync)
    }
}
