// The election after maintenance mode, in which nothing fences a leader whose agent has stopped.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Unfenced former leader") struct UnfencedLeaderTests {
    static let rule = "leader-race/unfenced-former-leader"
    static let resumed = Observation.standby.server(.standby(streaming: false)).unlocked.with {
        $0.lastClusterWithLeader?.change("alpha") { $0.isPaused = true }
    }

    /// The agent was restarted after the leader's keys had expired.
    static func restarted(streamingFrom host: String?) -> Observation {
        let progress = StandbyProgress(
            received: LSN(100), replayed: LSN(100), replicationState: host.map { _ in "streaming" },
            upstream: host.map { Endpoint(host: $0, port: 5432) })
        return resumed.cluster { $0.members.removeFirst() }.with {
            $0.server = .running(RunningServer(recovery: .standby(progress), timeline: Timeline(1), version: 150_018))
            ($0.lastClusterWithLeader, $0.savedUnfencedLeader) = (nil, Member(name: "alpha"))
        }
    }

    /// The former leader's agent responds, but its server reports no LSN.
    static func formerLeader(_ state: MemberState?, isPrimary: Bool = false) -> (inout World) -> Void {
        { world in
            world.isFormerLeaderServerRunning = true
            world.peers = [.withoutServer("alpha", state).with { $0.isInRecovery = !isPrimary }, .standby("gamma")]
        }
    }

    static let rows: [Row] = [
        Row(
            "a former leader that its agent is starting as a replica is replaced", resumed,
            world: formerLeader(.starting), fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "an agent whose server does not respond proves nothing", resumed, world: formerLeader(nil), fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "an agent that is starting a primary proves nothing", resumed,
            world: formerLeader(.starting, isPrimary: true), fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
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
            "one failed probe proves nothing", resumed, fires: rule,
            then: .settles(.confirmingFormerLeaderIsDown("alpha"))),
        Row(
            "a former leader whose server has been down for retry_timeout is replaced", resumed,
            memory: { $0.formerLeaderUnreachableSince = .start - .seconds(10) }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a connected WAL receiver outweighs failed probes", resumed.server(.standby()),
            memory: { $0.formerLeaderUnreachableSince = .start - .seconds(10) }, fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "a restarted agent probes the saved address",
            restarted(streamingFrom: nil).with { $0.savedUnfencedLeader = .primary("alpha") },
            world: { $0.isFormerLeaderServerRunning = true }, fires: rule,
            then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "without a saved address, the WAL receiver is the evidence", restarted(streamingFrom: "alpha"),
            fires: rule, then: .settles(.formerLeaderRunsWithoutAgent("alpha"))),
        Row(
            "streaming from a replica without an agent is not evidence if the leader's address is known",
            restarted(streamingFrom: "delta").with { $0.savedUnfencedLeader = .primary("alpha") }, fires: rule,
            then: .settles(.confirmingFormerLeaderIsDown("alpha"))),
        Row(
            "streaming from another replica is not evidence", restarted(streamingFrom: "gamma"),
            fires: "leader-race/former-leader-is-recovering", then: .settles(.awaitingFormerPrimary)),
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
            world: { $0.isFormerLeaderServerRunning = true }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock, .clearFailoverRequest], then: .begins(.promote)),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `a successful probe restarts the wait`() {
        var state = RuleState()
        state.formerLeaderUnreachableSince = .start - .seconds(9)
        let cycle = Transcript.of(Self.resumed, state, World(isFormerLeaderServerRunning: true)).turn
        #expect(cycle.ruleState.formerLeaderUnreachableSince == nil)
    }

    @Test func `the leader is saved until its own key shows that it has left maintenance mode`() throws {
        var (detector, cluster) = (DCSRollbackDetector(), Cluster.healthy)
        cluster.change("alpha") { $0.isPaused = true }
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        cluster.members.removeFirst()
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        cluster.leader = nil
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        let saved = try #require(try LastSeenDCSState(detector.lastSeen.serialized(for: "beta"), of: "beta"))
        #expect(saved.unfencedLeader?.endpoint == Member.primary("alpha").endpoint)
        #expect(saved.unfencedLeader == detector.lastSeen.unfencedLeader)

        detector.observe(.healthy, me: "beta", at: .start, ClusterSettings())
        #expect(detector.lastSeen.unfencedLeader == nil)
    }

    @Test(arguments: [false, true])
    func `the saved leader expires with the system identifier`(wasRemoved: Bool) throws {
        var (detector, cluster) = (DCSRollbackDetector(), Cluster.healthy)
        cluster.change("alpha") { $0.isPaused = true }
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        (cluster.leader, cluster.members) = (nil, [])
        if wasRemoved {
            cluster.initialize = .absent
            detector.recordRollback(to: cluster, at: .start, ttl: .seconds(30), reclaimDeadline: nil)
        }
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        #expect(detector.lastSeen.unfencedLeader?.name == "alpha")

        cluster.initialize = .done(try #require(SystemIdentifier("7000000000000000999")))
        detector.observe(cluster, me: "beta", at: .start, ClusterSettings())
        #expect(detector.lastSeen.unfencedLeader == nil)
    }
}
