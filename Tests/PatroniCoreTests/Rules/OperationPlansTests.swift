// The plans of restores and major upgrades after the DCS was restored from a backup.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Plans in a restored DCS") struct OperationPlansTests {
    /// `commits` are the timelines of the committed restores.
    private static func restore(_ step: ClusterRestore.Step, commits: [UInt32] = []) -> ClusterRestore {
        var plan = ClusterRestore(RestoreRequest(to: .latest), of: .ours, at: .noon, after: nil)
        for timeline in commits {
            plan.commit(
                .init(
                    plan.request, at: .noon, timeline: Timeline(timeline), previousTimeline: Timeline(1),
                    previousEnd: LSN(99)))
        }
        plan.step = step
        return plan
    }

    /// An upgrade from the system identifier `foreign` to `ours`.
    private static func upgrade(_ step: MajorUpgrade.Step) -> MajorUpgrade {
        var plan = MajorUpgrade(UpgradeRequest(version: 17, binDirectory: nil))
        plan.step = step
        if plan.isCommitted { (plan.oldSystemIdentifier, plan.newSystemIdentifier) = (.foreign, .ours) }
        return plan
    }

    private func cluster(
        _ restore: ClusterRestore? = nil, _ upgrade: MajorUpgrade? = nil, identifier: SystemIdentifier = .ours,
        version: Int64
    ) -> Cluster {
        var keys = [
            ClusterKey.initialize: StoredKey(value: identifier.text, version: KeyVersion(1)),
            ClusterKey.configuration: StoredKey(value: "{}", version: KeyVersion(1)),
        ]
        keys[ClusterKey.restore] = restore.map { StoredKey(value: $0.storedText, version: KeyVersion(version)) }
        keys[ClusterKey.upgrade] = upgrade.map { StoredKey(value: $0.storedText, version: KeyVersion(version)) }
        return Cluster(keys: keys)
    }

    /// Returns the detector of an agent that saw `before`, was restarted, and then read `restored`.
    private func detector(
        from before: Cluster, to restored: Cluster, isLeader: Bool = false, ownData: DataDirectoryState = .empty
    ) throws
        -> DCSRollbackDetector
    {
        var previous = DCSRollbackDetector()
        previous.observe(before, me: "beta", at: .start, ClusterSettings())
        let saved = try LastSeenDCSState(previous.lastSeen.serialized(for: "shop/beta"), of: "shop/beta")
        var detector = DCSRollbackDetector(lastSeen: try #require(saved))
        #expect(!detector.hasSeenNewerState(than: before, ClusterSettings()))
        #expect(detector.hasSeenNewerState(than: restored, ClusterSettings()))
        detector.recordRollback(
            to: restored, at: .start, ttl: .seconds(30), reclaimDeadline: isLeader ? .start : nil, ownData: ownData)
        detector.observe(detector.correctingPlans(in: restored), me: "beta", at: .start, ClusterSettings())
        return detector
    }

    @Test(arguments: [true, false]) func `an empty DCS makes only a member with replaced data forget a commit`(
        isReplaced: Bool
    ) throws {
        let (before, empty) = (cluster(nil, Self.upgrade(.done), version: 5), Cluster(keys: [:]))
        let control = ControlData(systemIdentifier: isReplaced ? .foreign : .ours, state: .inArchiveRecovery)
        let plans = try detector(from: before, to: empty, ownData: .initialized(control)).correctingPlans(in: empty)
        #expect(plans.upgrade == (isReplaced ? nil : Self.upgrade(.done)))
        let unread = try detector(from: before, to: empty, ownData: .inaccessible("slow disk"))
        #expect(unread.correctingPlans(in: empty).upgrade == Self.upgrade(.done))
    }

    /// The plan that the member saw last, the plan in the backup, and the plan that applies.
    static let restores: [(ClusterRestore, ClusterRestore?, ClusterRestore?)] = [
        (restore(.cancelled), restore(.prepare), restore(.cancelled)),
        (restore(.failed), restore(.stop), restore(.cancelled)),
        (restore(.stop), restore(.prepare), restore(.cancelled)),
        (restore(.prepare), nil, nil),
        (restore(.done, commits: [3]), nil, restore(.done, commits: [3])),
        (restore(.activate, commits: [3]), restore(.stop), restore(.activate, commits: [3])),
        (restore(.done, commits: [3]), restore(.activate, commits: [3]), restore(.done, commits: [3])),
        (restore(.prepare, commits: [3]), restore(.activate, commits: [3]), restore(.cancelled, commits: [3])),
        (restore(.done, commits: [3, 5]), restore(.done, commits: [3]), restore(.done, commits: [3, 5])),
        // This member was down during the DCS restore and a later commit.
        (restore(.done, commits: [3]), restore(.activate, commits: [3, 5]), restore(.activate, commits: [3, 5])),
    ]

    @Test(arguments: restores)
    func `a restore keeps its commits and does not run again`(
        _ seen: ClusterRestore, _ backup: ClusterRestore?, _ expected: ClusterRestore?
    ) throws {
        let restored = cluster(backup, version: 10)
        let detector = try detector(from: cluster(seen, version: 20), to: restored)
        #expect(detector.correctingPlans(in: restored).restore == expected)
    }

    static let upgrades: [(MajorUpgrade.Step, MajorUpgrade.Step?, MajorUpgrade.Step?)] = [
        (.cancelled, .prepare, .cancelled), (.failed, .runPgUpgrade, .cancelled), (.prepare, nil, nil),
        (.done, nil, .done), (.activateNewDatabase, .runPgUpgrade, .activateNewDatabase),
        (.done, .activateNewDatabase, .done), (.activateNewDatabase, .analyze, .analyze),
    ]

    @Test(arguments: upgrades)
    func `an upgrade keeps its commit and does not run again`(
        _ seen: MajorUpgrade.Step, _ backup: MajorUpgrade.Step?, _ expected: MajorUpgrade.Step?
    ) throws {
        let before = cluster(nil, Self.upgrade(seen), identifier: .foreign, version: 20)
        let restored = cluster(nil, backup.map(Self.upgrade), identifier: .foreign, version: 10)
        let detector = try detector(from: before, to: restored)
        let corrected = detector.correctingPlans(in: restored)
        #expect(corrected.upgrade == expected.map(Self.upgrade))
        #expect(corrected.systemIdentifier == before.systemIdentifier)
        #expect(detector.rollback != nil)
    }

    private static let unreadable = Observation.standby.cluster {
        $0.planVersions = OperationPlans.Versions(upgrade: KeyVersion(5))
    }

    static let rows: [Row] = [
        Row(
            "an unreadable plan prevents an election", unreadable.unlocked, fires: "unreadable-plan/wait",
            then: .settles(.planUnreadable("upgrade"))),
        Row(
            "an unreadable plan prevents a sealed failover",
            unreadable.with { $0.sealedFailover.unreachableLeader = "alpha" }, fires: "unreadable-plan/wait",
            then: .settles(.planUnreadable("upgrade"))),
        Row(
            "a manual failover overrides an unreadable plan", unreadable.unlocked.asked(.failover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `an unreadable plan does not disturb replication`() {
        #expect(Transcript.of(Self.unreadable).path == Transcript.of(.standby).path)
    }

    @Test(arguments: [ClusterKey.restore, ClusterKey.upgrade])
    func `an unreadable plan is reported and prevents a switchover`(key: String) {
        let cluster = Cluster(keys: [key: StoredKey(value: #"{"step": "new"}"#, version: KeyVersion(5))])
        #expect(cluster.unreadablePlanKey == key && cluster.warnings.count == 1)
        let obstacle = Election(withoutLeaderOf: cluster, ClusterSettings(), replicas: [.standby("beta")])
            .handoverObstacle(of: "beta")
        #expect(obstacle == .unreadablePlan(in: key))
    }

    @Test func `the last readable plan returns if an unreadable key is deleted`() {
        let plan = Self.restore(.done, commits: [3])
        var (detector, damaged) = (DCSRollbackDetector(), cluster(plan, version: 21))
        damaged.restore = nil
        for state in [cluster(plan, version: 20), damaged] {
            detector.observe(state, me: "beta", at: .start, ClusterSettings())
        }
        let deleted = cluster(version: 22)
        #expect(detector.hasSeenNewerState(than: deleted, ClusterSettings()))
        detector.recordRollback(to: deleted, at: .start, ttl: .seconds(30), reclaimDeadline: nil)
        #expect(detector.correctingPlans(in: deleted).restore == plan)
    }

    @Test func `a plan that is written after the DCS restore is not cancelled`() throws {
        let restored = cluster(Self.restore(.prepare), version: 10)
        let detector = try detector(from: cluster(Self.restore(.cancelled), version: 20), to: restored)
        let later = cluster(Self.restore(.prepare), version: 11)
        #expect(detector.correctingPlans(in: later) == later)
    }

    @Test(arguments: [false, true]) func `only the leader returns its plans to an empty DCS`(isLeader: Bool) throws {
        let plan = Self.restore(.activate, commits: [3])
        let detector = try detector(from: cluster(plan, version: 20), to: Cluster(), isLeader: isLeader)
        #expect(detector.correctingPlans(in: Cluster()).restore == (isLeader ? plan : nil))
    }
}
