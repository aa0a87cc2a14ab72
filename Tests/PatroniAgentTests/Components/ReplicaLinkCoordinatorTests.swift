// `ReplicaLinkCoordinator` without an agent, with replicas whose REST API does not respond.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct ReplicaLinkCoordinatorTests {
    private let checkpoint = LSN(0x300_0028)

    private func makeCoordinator(_ node: RigNode, knowing cluster: Cluster) -> ReplicaLinkCoordinator {
        let (loop, ports) = (node.components(), node.ports)
        loop.state.cluster.recordRead(cluster, at: ports.time.wallTime)
        return ReplicaLinkCoordinator(
            config: loop.state.config, cluster: loop.state.cluster, plans: loop.services.upgradePlan,
            upgradeFiles: loop.services.upgradeFiles,
            provisioner: loop.operations.provisioner, upgrader: ports.server.upgrader, peers: ports.peers,
            time: ports.time, log: ports.logger)
    }

    private func makePlan(reserve: MemberName? = nil) -> MajorUpgrade {
        var plan = MajorUpgrade(UpgradeRequest(version: 17))
        plan.oldTimeline = Timeline(2)
        plan.linking = ReplicaLinkPlan(members: ["beta", "gamma"], linksLastReplica: false)
        plan.linking?.bundle = UpgradeBundle(
            digest: "", finalCheckpoint: checkpoint, finalControlValues: [], firstSegment: "")
        plan.linking?.reserve = reserve
        return plan
    }

    @Test(arguments: [(120, 2, true), (0, 2, false), (120, 1, false)] as [(UInt64, UInt32, Bool)])
    func `the latest member key shows whether a replica can be the reserve`(
        bytesAfterCheckpoint: UInt64, timeline: UInt32, isComplete: Bool
    ) async throws {
        let rig = try await Rig()
        let leader = try await rig.node("alpha")
        var known = try await rig.cluster()
        known.members = [Member(name: "beta"), Member(name: "gamma")]
        let coordinator = makeCoordinator(leader, knowing: known)
        var nodes = [leader]
        for var member in known.members {
            (member.position, member.timeline) = (LSN(checkpoint.rawValue + bytesAfterCheckpoint), Timeline(timeline))
            let node = try await rig.node(member.name)
            #expect(await node.store.publishMember(member.json, by: rig.time.now + .seconds(5)).isWritten)
            nodes.append(node)
        }
        #expect(await coordinator.choosingReserve(for: makePlan()).linking?.reserve == (isComplete ? "gamma" : nil))
        for node in nodes { await node.store.close() }
    }

    @Test(arguments: [true, false])
    func `the reserve waits for a replica that is still registered`(isRegistered: Bool) async throws {
        let rig = try await Rig()
        let node = try await rig.node("gamma")
        var known = try await rig.cluster()
        known.members = isRegistered ? [Member(name: "beta")] : []
        let (coordinator, start) = (makeCoordinator(node, knowing: known), rig.time.now)
        #expect(try await !coordinator.stageLinkedData(for: makePlan(reserve: "gamma")))
        let seconds = (rig.time.now - start).wholeSeconds
        #expect(isRegistered ? seconds >= 300 : seconds < 15, "\(seconds) s")
        await node.store.close()
    }
}
