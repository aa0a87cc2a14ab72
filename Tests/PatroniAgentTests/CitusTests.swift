// A worker's primary tells Citus' coordinator what becomes of it; the coordinator's primary keeps the list of nodes.
// Facts: HA-157, HA-331, HA-332, HA-336, HA-337, HA-338.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniLoop

/// The other groups as a test wants them.
private struct Groups: CitusGroupReader {
    let read: @Sendable () async throws -> [Int: Cluster]

    func readGroups(by deadline: Moment) async throws(DCSError) -> [Int: Cluster] {
        do { return try await read() } catch { throw DCSError(.unavailable, "\(error)") }
    }

    func close() async {}
}

/// What the coordinator's table would have been told.
private final class HeardNodes: CitusNodeTable {
    private let calls = Mutex<[String]>([])
    var heard: [String] { calls.withLock { $0 } }
    private func hear(_ call: String) { calls.withLock { if $0.last != call { $0.append(call) } } }

    func reconcile(_ wanted: [CitusTopology], observedAt seen: Moment) async {
        hear(wanted.map { "\($0.group): \($0.primary) + \($0.secondaries)" }.joined(separator: "; "))
    }
    func handle(_ notice: CitusWorkerNotification, topology wanted: CitusTopology) async {
        hear("\(notice.kind.rawValue) \(wanted.primary)")
    }
    func reset() async { hear("forget") }
}

@Suite(.inVirtualTime) struct CitusTests {
    /// A group with a primary, a standby that may be read from, one that may not, and one that doesn't run.
    private static func worker(_ leader: MemberName) -> Cluster {
        var cluster = Cluster()
        cluster.members = [("w0", 10), ("w1", 11), ("w2", 12), ("w3", 13)].map { name, port in
            var member = Member(name: MemberName(name))
            member.connectionURL = "postgres://h:\(port)/postgres"
            member.apiURL = "http://h:\(port)/patroni"
            member.state = name == "w3" ? .starting : .running
            member.role = member.name == leader ? .primary : .replica
            if name == "w2" { member.tags = Tags(["noloadbalance": true]) }
            return member
        }
        cluster.leader = Leader(name: leader)
        return cluster
    }

    @Test func `a worker that hands over says so before, during and after`() async throws {
        let rig = try await Rig()
        let citus = CitusDependencies(group: 1, groupReader: Groups { [0: Self.worker("w0")] }, nodeTable: nil)
        let (alpha, beta) = (
            try await rig.member("alpha", citus: citus), try await rig.member("beta", citus: citus)
        )
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.eventually("the coordinator knows alpha") {
                rig.world.told == ["after_promote alpha, a primary"]
            }
            await rig.ask(FailoverRequest(leader: "alpha", candidate: "beta"))
            try await rig.eventually("the coordinator has heard of it all") {
                rig.world.told.dropFirst() == [
                    "before_demote alpha, a primary", "before_promote beta", "after_promote beta, a primary",
                ]
            }
        }
    }

    @Test func `a worker's restart keeps clients waiting, too`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member(
            "alpha", citus: CitusDependencies(group: 1, groupReader: Groups { [0: Self.worker("w0")] }, nodeTable: nil))
        try await rig.running(alpha) {
            try await rig.eventually("the coordinator knows alpha") { rig.world.told.count == 1 }
            #expect(await alpha.agent.restart(RestartRequest()) == .restarted)
            try await rig.eventually("the coordinator has heard of it") {
                rig.world.told.dropFirst().prefix(2) == [
                    "before_demote alpha, a primary", "after_promote alpha, a primary",
                ]
            }
        }
    }

    @Test func `the coordinator's primary compares, and takes notices of leaders only`() async throws {
        let rig = try await Rig()
        let nodes = HeardNodes()
        let groups = Groups { [0: try await rig.cluster(), 1: Self.worker("w0")] }
        let alpha = try await rig.member(
            "alpha", citus: CitusDependencies(group: 0, groupReader: groups, nodeTable: nodes))
        func notice(_ leader: MemberName) -> CitusWorkerNotification {
            CitusWorkerNotification(
                .beforeDemote, group: 1, leader: leader, clientPauseTimeout: .seconds(30),
                runningStatementGracePeriod: .seconds(10))
        }
        await alpha.agent.handleCitusNotice(notice("w0"))
        #expect(nodes.heard.isEmpty)
        try await rig.running(alpha) {
            try await rig.eventually("the nodes are compared") {
                nodes.heard == ["0: 127.0.0.1:1 + []; 1: h:10 + [h:11]"]
            }
            #expect(alpha.status.current.otherCitusGroupMembers.count == 4)
            await alpha.agent.handleCitusNotice(notice("w1"))
            await alpha.agent.handleCitusNotice(notice("w0"))
            try await rig.eventually("it is taken") { nodes.heard.contains("before_demote h:10") }
            #expect(!nodes.heard.contains("before_demote h:11"))
            #expect(rig.world.told.isEmpty)
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            try await rig.eventually("whoever comes next keeps them") { nodes.heard.last == "forget" }
        }
    }
}
