// The members of a standby cluster whose PostgreSQL is not running.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("A standby cluster begins and comes back") struct StandbyClusterLifeTests {
    static let leads = StandbyClusterTests.leads
    static let created: @Sendable (inout RuleState) -> Void = {
        $0.recordJobEnd(.bootstrapStandbyLeader, .succeeded, at: .start, settings: ClusterSettings())
    }
    static let new = Observation.standby.with { $0.lastClusterWithLeader = nil }.ofStandbyCluster.cluster {
        $0 = Cluster()
        $0.initialize = .inProgress
    }

    static let rows: [Row] = [
        Row(
            "nobody has created the cluster: copy the remote", .empty.brandNew.ofStandbyCluster,
            fires: "empty-data-directory/claim-answered", doing: [.createInitializeKey],
            then: .begins(.bootstrapStandbyLeader)),
        Row(
            "the copy runs: publish it, as a standby leader", new, memory: created,
            fires: "finishing-bootstrap/announce",
            doing: [
                .writeInitializeKey(.ours), .writeMissingDynamicConfiguration, .acquireLeaderLock,
                .setRoleAfterBootstrap(.standbyLeader),
            ],
            then: .settles(.initializedCluster)),
        Row(
            "the others wait for it", .empty.brandNew.cluster { $0.initialize = .inProgress }.ofStandbyCluster,
            fires: "empty-data-directory/wait-for-a-leader", then: .settles(.waitingForStandbyLeaderToBootstrap)),
        Row(
            "and copy it", .empty.ofStandbyCluster, fires: "empty-data-directory/clone",
            then: .begins(.clone(from: .leader("alpha")))),

        // Stopped
        Row(
            "the standby leader has crashed: compare first", .stoppedStandbyLeader, memory: leads,
            fires: "recovery/compare", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "then start it as what it was", .stoppedStandbyLeader, memory: StandbyClusterTests.led(.none),
            fires: "recovery/start-as-standby-leader", then: .begins(.start(.standbyLeader))),
        Row(
            "the remote is away: start it all the same", .stoppedStandbyLeader,
            memory: StandbyClusterTests.led(.comparisonFailed("refused")), fires: "recovery/start-as-standby-leader",
            then: .begins(.start(.standbyLeader))),
        Row(
            "with an archive alone there is nobody to compare with", .stoppedStandbyLeader.ofArchiveCluster,
            memory: leads, fires: "recovery/start-as-standby-leader", then: .begins(.start(.standbyLeader))),
        Row(
            "it has more than the remote: rewind",
            .stoppedStandbyLeader.settings(StandbyClusterTests.rewinds), memory: StandbyClusterTests.led(.diverged),
            fires: "recovery/rewind", then: .begins(.rewind(from: .remote))),
        Row(
            "a failed rewind, and the data may be thrown away",
            .stoppedStandbyLeader.settings {
                StandbyClusterTests.rewinds(&$0)
                $0.removeDataDirectoryOnRewindFailure = true
            }, memory: StandbyClusterTests.led(.rewindFailed("exit code 1")),
            fires: "recovery/clone-after-failed-rewind", then: .begins(.reinitialize(from: .remote))),
        Row(
            "both sites have begun a timeline of its number: copied anew from the other one, where the data may be thrown away",
            .stoppedStandbyLeader.settings { $0.removeDataDirectoryOnDivergedTimelines = true },
            memory: StandbyClusterTests.led(.needsReinit("forked")), fires: "recovery/clone-diverged",
            then: .begins(.reinitialize(from: .remote))),
        Row(
            "primary_start_timeout 0: let another member lead",
            .stoppedStandbyLeader.settings { $0.primaryStartTimeout = .zero },
            memory: {
                leads(&$0)
                $0.crashedAt = .start
            }, fires: "recovery/fail-over-at-once", then: .begins(.demote(.immediate))),
        Row(
            "it failed to start: another member shall lead", .stoppedStandbyLeader,
            memory: {
                leads(&$0)
                $0.recordJobEnd(.start(.standbyLeader), .failed("x"), at: .start, settings: ClusterSettings())
            }, fires: "recovery/leader-failed-to-start", doing: [.announceRole(.demoted), .releaseLeaderLock],
            then: .settles(.releasedLockAfterFailedStart)),
        Row(
            "a primary that was stopped to become standby leader",
            .crashedPrimary.control { $0.state = .shutDown }
                .ofStandbyCluster,
            memory: {
                $0.wasDemoted()
                $0.comparedWithRemote(.none)
            }, fires: "recovery/start-as-standby-leader", then: .begins(.start(.standbyLeader))),
        Row(
            "the agent was restarted meanwhile: still no primary",
            .crashedPrimary.control { $0.state = .shutDown }.ofStandbyCluster,
            memory: { $0.comparedWithRemote(.none) }, fires: "recovery/start-as-standby-leader",
            then: .begins(.start(.standbyLeader))),
        Row(
            "a primary that has crashed before it could be demoted is started, to be shut down properly",
            .crashedPrimary.ofStandbyCluster,
            memory: {
                $0.wasPrimary()
                $0.crashedAt = .start
            }, fires: "recovery/restart-the-primary", then: .begins(.start(.primary))),
        Row(
            "nobody leads: follow the remote until the race is won", .stoppedStandby.unlocked.ofStandbyCluster,
            memory: { $0.comparedWithRemote(.none) }, fires: "recovery/follow-the-remote",
            then: .begins(.start(.standby(.remote)))),
        Row(
            "tagged nostream: its archive", .stoppedStandby.unlocked.tagged("nostream").ofStandbyCluster,
            memory: { $0.comparedWithRemote(.none) }, fires: "recovery/follow-the-remote",
            then: .begins(.start(.standby(.nobody)))),
        Row(
            "a stopped replica follows the standby leader", .stoppedStandby.ofStandbyCluster,
            memory: { $0.comparedWithRemote(.none) }, fires: "recovery/start",
            then: .begins(.start(.standby(.member("alpha"))))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test func `a standby leader stays one from turn to turn`() {
        var memory = RuleState()
        memory.wasStandbyLeader()
        let seen = Transcript.of(.standbyLeader, memory)
        #expect(seen.turn.ruleState.role == .standbyLeader)
        memory.recordJobEnd(.promote, .succeeded, at: .start, settings: ClusterSettings())
        #expect(memory.role == .primary)
    }

    @Test func `nothing but logical slots is dropped because of the cluster's kind`() {
        var cluster = Cluster.healthy
        cluster.configuration = StoredConfiguration(
            values: ["slots": ["l": ["type": "logical", "database": "d", "plugin": "p"], "q": ["type": "physical"]]],
            version: KeyVersion(1))
        var settings = ClusterSettings()
        func wanted() -> DesiredSlots {
            .compute(for: "alpha", tags: Tags(), isLeader: true, cluster: cluster, settings: settings)
        }
        #expect(wanted().logical.keys.contains("l") && wanted().physical["q"] != nil)
        settings.standbyCluster = StandbyClusterSource(["host": "h"])
        #expect(wanted().logical.isEmpty && wanted().physical["q"] != nil)
    }
}
