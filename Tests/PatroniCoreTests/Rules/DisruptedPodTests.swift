// Members whose pods are terminating, or whose Kubernetes nodes are not ready. alpha is the leader.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension Cluster {
    /// Gives each member a node of its own, except for those in `sharing`.
    mutating func placePods(sharing: [MemberName] = [], unready: [MemberName] = [], terminating: [MemberName] = []) {
        for name in members.map(\.name) {
            change(name) {
                $0.pod = MemberPod(
                    node: sharing.contains(name) ? "shared" : "node-\(name)", isNodeUnready: unready.contains(name),
                    terminationGrace: terminating.contains(name) ? .seconds(60) : nil)
                if $0.role == .replica { $0.replicationState = "streaming" }
            }
        }
    }
}

@Suite struct DisruptedPodTests {
    private static func leader(unready: MemberName...) -> Observation {
        .primary.cluster { $0.placePods(unready: unready) }
    }

    private static func disrupted(forSeconds seconds: Int) -> (inout RuleState) -> Void {
        { $0.update(with: leader(unready: "alpha").with { $0.now = .start - .seconds(seconds) }) }
    }

    private static func staying(_ sentence: String, _ now: Observation, seconds: Int = 20) -> Row {
        Row(
            sentence, now, memory: disrupted(forSeconds: seconds), fires: "holding-the-lock/no-action",
            then: .settles(.leading))
    }

    private static func election(terminating: MemberName...) -> Observation {
        .standby.unlocked.cluster { $0.placePods(terminating: terminating) }
    }

    static let rows: [Row] = [
        Row(
            "the leader hands over to a member on a ready node", leader(unready: "alpha", "beta"),
            memory: disrupted(forSeconds: 20), fires: "disrupted-pod/request-switchover",
            doing: [.requestSwitchover(to: "gamma")], then: .settles(.leading)),
        Row(
            "the candidate must respond", leader(unready: "alpha"), memory: disrupted(forSeconds: 20),
            world: { $0.peers = [.silent("beta"), .standby("gamma")] }, fires: "disrupted-pod/request-switchover",
            doing: [.requestSwitchover(to: "gamma")], then: .settles(.leading)),
        staying("a brief disruption is ignored", leader(unready: "alpha"), seconds: 19),
        staying("the node has recovered", leader()),
        staying("all nodes are affected", leader(unready: "alpha", "beta", "gamma")),
        Row(
            "the nodes recover one by one after an outage of the API server", leader(unready: "alpha"),
            memory: {
                $0.update(with: leader(unready: "alpha", "beta", "gamma").with { $0.now = .start - .seconds(60) })
            },
            fires: "holding-the-lock/no-action", then: .settles(.leading)),
        staying("maintenance mode is on", leader(unready: "alpha").paused),
        Row(
            "a terminating member yields at the same LSN", election(terminating: "beta"),
            fires: "leader-race/peer-is-preferred", then: .settles(.peerIsInUnaffectedPod("gamma"))),
        Row(
            "a terminating member with more WAL wins", election(terminating: "beta"),
            world: { $0.peers = [.standby("gamma", at: 99)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "the priority of a terminating member is ignored",
            election(terminating: "gamma").cluster { $0.change("gamma") { $0 = $0.tagged("failover_priority", 5) } },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test func `a replica ends failsafe mode only if it can replace a primary whose pod is lost`() {
        func refusal(_ now: Observation) -> FailsafeRefusal? {
            Situation(now, RuleState()).failsafeRefusal(to: "alpha", isAcquiringLock: false)
        }
        let known = Observation.standby.failsafeOn.unlocked.promised(to: "alpha").cluster { $0.placePods() }
        let lost = known.cluster { $0.members.removeFirst() }
        let close = lost.with { $0.failsafe.promise?.leaderSlotLSNs = ["alpha": LSN(200)] }
        #expect(refusal(close) == .podIsLost)
        #expect(refusal(known.with { $0.failsafe = close.failsafe }) == nil)
        #expect(refusal(lost) == nil)
        #expect(refusal(lost.with { $0.failsafe.promise?.leaderSlotLSNs = ["alpha": LSN(1 << 30)] }) == nil)
        #expect(refusal(close.storeSilent) == nil)
        #expect(refusal(close.tagged("nofailover")) == nil)
        #expect(refusal(close.cluster { $0.placePods(unready: ["beta"]) }) == nil)
        #expect(refusal(close.cluster { $0.change("beta") { $0.pod = nil } }) == nil)

        let synchronous = lost.settings { $0.synchronousMode = .on }
        #expect(refusal(synchronous.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) }) == .podIsLost)
        #expect(refusal(synchronous.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["gamma"]) }) == nil)
    }

    private func waiting(
        _ mode: SynchronousMode = .quorum, terminating: MemberName..., change: (inout Cluster) -> Void = { _ in }
    ) -> [MemberName] {
        var (cluster, settings) = (Cluster.healthy, ClusterSettings())
        settings.synchronousMode = mode
        if mode != .off { cluster.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"]) }
        cluster.placePods(terminating: terminating)
        change(&cluster)
        return terminating.filter { PodDeparture(of: $0, in: cluster, settings: settings)?.isMemberStillNeeded == true }
    }

    @Test func `terminating members keep running until the remaining member can win an election`() {
        #expect(waiting(terminating: "alpha", "beta") == ["alpha", "beta"])
        #expect(waiting(terminating: "alpha", "beta") { $0.leader = nil } == ["alpha", "beta"])
        #expect(
            waiting(terminating: "alpha", "beta") { $0.sync = SyncState(leader: "alpha", standbys: ["gamma"]) } == [])
        #expect(waiting(terminating: "alpha") { $0.sync = SyncState(leader: "alpha", standbys: []) } == ["alpha"])
        #expect(
            waiting(.off, terminating: "alpha", "beta") { $0.change("gamma") { $0.replicationState = nil } } == [
                "alpha"
            ])
    }

    @Test func `a remaining member that is starting is awaited`() {
        let needed = waiting(terminating: "alpha", "beta") {
            $0.sync = SyncState(leader: "alpha", standbys: ["beta"])
            $0.change("gamma") { $0.state = .starting }
        }
        #expect(needed == ["alpha", "beta"])
    }

    @Test func `if all pods are terminating, the first member stops last`() {
        func all(_ change: (inout Cluster) -> Void) -> [MemberName] {
            waiting(terminating: "alpha", "beta", "gamma", change: change)
        }
        // beta has the shortest name, as the pod with the lowest ordinal has.
        #expect(all { _ in } == ["alpha", "beta", "gamma"])
        #expect(all { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) } == ["beta"])
        #expect(all { ($0.sync, $0.leader) = (SyncState(leader: "alpha", standbys: ["beta"]), nil) } == [])
        #expect(all { $0.leader = Leader(name: "beta") } == [])
    }

    @Test(arguments: [0, 1]) func `the last member waits for a pod with a lower ordinal`(ordinal: Int) {
        let name = MemberName("shop-\(ordinal)")
        var cluster = Cluster.healthy
        cluster.members = [cluster.members[0]]
        cluster.members[0].name = name
        cluster.leader = Leader(name: name)
        cluster.placePods(terminating: [name])
        #expect(PodDeparture(of: name, in: cluster, settings: ClusterSettings())?.isMemberStillNeeded == (ordinal > 0))
    }

    @Test func `a drain and a rolling update are not delayed`() {
        #expect(waiting(terminating: "alpha") == [])
        #expect(waiting(terminating: "beta", "gamma") == [])
        #expect(waiting(.off, terminating: "alpha", "beta") == [])
    }
}
