// `HeartbeatService` without an agent: promises on a standby, and the suspension of an isolated leader.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniLoop

/// Members that respond only to heartbeats, initially with a promise.
private final class PromisingPeers: PeerClient {
    private let response = Mutex<HeartbeatResponse?>(.promisedNoTakeover(Heartbeat.noTakeoverPromiseDuration))
    private let time = VirtualTime.current

    func respond(with new: HeartbeatResponse?) { response.withLock { $0 = new } }

    func send(_ heartbeat: HeartbeatMessage, to member: Member, by deadline: Moment) async -> HeartbeatResponse? {
        await time.sleep(until: time.now + .milliseconds(50))
        return response.withLock { $0 }
    }

    func status(of members: [Member], by deadline: Moment) async -> [PeerStatus] { [] }
    func probe(_ probe: MemberProbe, on member: Member, by deadline: Moment) async -> MemberProbe.Result? { nil }
    func isAlive(_ member: Member, by deadline: Moment) async -> Bool { false }
    func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        []
    }
    func announceStepDown(of leader: MemberName, leaseID: String, to members: [Member], by deadline: Moment) async {}
    func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON? { nil }
    func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool { false }
    func requestFailsafeConsent(_ notice: FailsafeRequest, to members: [MemberName: String], by deadline: Moment) async
        -> [FailsafeReply]
    { [] }
}

@ComponentActor @Suite(.inVirtualTime) struct HeartbeatServiceTests {
    @Test func `a standby makes promises only to the holder of the leader lock, and detects its failure`() async throws
    {
        let rig = try await Rig()
        let node = try await rig.node("beta", dcs: #", "synchronous_mode": true"#)
        let loop = node.components()
        await node.server.trouble { $0.reachesOtherServers = false }
        let heartbeats = loop.leadership.heartbeats
        #expect(
            heartbeats.handle(HeartbeatMessage(leader: "alpha"))
                == .failed("the member has not read the DCS yet"))
        var cluster = try await rig.cluster()
        cluster.leader = Leader(name: "alpha")
        cluster.members = [Member(name: "alpha"), Member(name: "beta")]
        loop.state.cluster.recordRead(cluster, at: rig.time.wallTime)
        #expect(heartbeats.handle(HeartbeatMessage(leader: "gamma")) == .refusedBecauseOfOtherLeader)
        #expect(heartbeats.handle(HeartbeatMessage(leader: "beta")) == .refusedBecauseOfOtherLeader)
        #expect(heartbeats.responsiveLeader == nil)

        let promise = loop.state.config.settings.heartbeatPromiseDuration
        #expect(heartbeats.handle(HeartbeatMessage(leader: "alpha", lsn: LSN(7))) == .promisedNoTakeover(promise))
        #expect(heartbeats.responsiveLeader == "alpha")
        try await rig.eventually("the leader is unresponsive") {
            loop.status.leaderMonitor.unresponsiveLeader == "alpha"
        }
        #expect(loop.status.sealKeeper.snapshotForRules.leaderLSN == LSN(7))
        #expect(heartbeats.responsiveLeader == nil)
        loop.state.requests.close()
        await node.store.close()
    }

    /// Makes `node` the leader of a cluster with the standby "beta".
    @discardableResult
    private func lead(_ node: RigNode, _ loop: LoopComponents, in rig: Rig) async throws -> Cluster {
        await node.server.place(.primary, control: .inProduction)
        for _ in 1...3 { _ = await loop.cycle.haCycle.run() }
        #expect(loop.state.lease.isValid)
        var cluster = try #require(loop.state.cluster.current)
        var standby = Member(name: "beta")
        standby.sealedFailoverStatus = SealedFailoverStatus(unreachableLeader: nil, sealedTakeoverListVersion: nil)
        cluster.members = [loop.status.publisher.memberKeyContent, standby]
        loop.state.cluster.recordRead(cluster, at: rig.time.wallTime)
        return cluster
    }

    /// Starts a leader that has the synchronous standby "beta".
    private func startLeader(in rig: Rig, peers: PromisingPeers) async throws -> (RigNode, LoopComponents) {
        let node = try await rig.node("alpha", dcs: #", "synchronous_mode": true, "ttl": 300"#)
        let loop = node.components(peers: peers)
        let cluster = try await lead(node, loop, in: rig)
        let sync = SyncState(leader: "alpha", standbys: ["beta"])
        #expect(await loop.leadership.syncReplication.writeSyncKey(sync, ifVersion: cluster.sync.version).isWritten)
        loop.leadership.heartbeats.startIfNeeded()
        try await rig.eventually("a heartbeat has carried /sync") {
            loop.state.takeoverLists.writeDeadlines.isEarlyTakeoverPossible
        }
        return (node, loop)
    }

    @Test func `a standby that stays sealed does not cause continuous writes to the DCS`() async throws {
        let (rig, peers) = (try await Rig(), PromisingPeers())
        let (node, loop) = try await startLeader(in: rig, peers: peers)
        peers.respond(with: .sealed)
        var versions: Set<KeyVersion?> = []
        for _ in 0..<100 {
            versions.insert(try await rig.cluster().sync.version)
            await rig.time.sleep(until: rig.time.now + .milliseconds(100))
        }
        #expect((3...7).contains(versions.count))
        #expect(!loop.leadership.suspension.isSuspensionRequiredOrInEffect)
        loop.leadership.leaseKeeper.endLeaseWithoutReleasingLock()
        await node.store.close()
    }

    @Test func `a slow DCS ends the suspension for a standby that does not respond`() async throws {
        let (rig, peers) = (try await Rig(), PromisingPeers())
        let (node, loop) = try await startLeader(in: rig, peers: peers)
        node.store.line = .needs(.milliseconds(1500))
        peers.respond(with: nil)
        try await rig.eventually("the suspension") { loop.leadership.suspension.isSuspensionRequiredOrInEffect }
        await rig.time.sleep(until: rig.time.now + .seconds(1))
        #expect(!loop.leadership.suspension.isSuspensionRequiredOrInEffect)
        loop.leadership.leaseKeeper.endLeaseWithoutReleasingLock()
        await node.store.close()
    }

    @Test func `the fencer spares a suspended primary whose processes are slow to stop`() async throws {
        let (rig, peers, fencer) = (try await Rig(), PromisingPeers(), HeardGuard(hasFencer: true))
        let node = try await rig.node("alpha", dcs: #", "sealed_failover": "always", "ttl": 300"#)
        let loop = node.components(leaseGuard: fencer, peers: peers)
        try await lead(node, loop, in: rig)
        loop.leadership.leaseKeeper.record(.clusterHasHadOtherMembers)
        loop.leadership.heartbeats.startIfNeeded()
        func timeUntilFencing() throws -> Duration {
            try #require(fencer.limit) - Fencing.marginBeforeLeaseExpiry - rig.time.now
        }
        try await rig.eventually("the promises limit the writes") { try timeUntilFencing() < .seconds(10) }
        await node.server.trouble { $0.suspensionTakes = .seconds(2) }
        node.store.line = .silent
        peers.respond(with: nil)
        var shortestTime = try timeUntilFencing()
        for _ in 0..<300 {
            await rig.time.sleep(until: rig.time.now + .milliseconds(50))
            shortestTime = min(shortestTime, try timeUntilFencing())
        }
        #expect(shortestTime > .zero)
        #expect(loop.leadership.suspension.isPostgresSuspended)
        loop.leadership.leaseKeeper.endLeaseWithoutReleasingLock()
        await node.store.close()
    }

    @Test func `a leader without its standby and the DCS is suspended until the DCS responds again`() async throws {
        let (rig, peers) = (try await Rig(), PromisingPeers())
        let (node, loop) = try await startLeader(in: rig, peers: peers)
        node.store.line = .silent
        peers.respond(with: nil)
        try await rig.eventually("PostgreSQL is suspended") { loop.leadership.suspension.isPostgresSuspended }
        #expect(loop.state.lease.isValid)
        node.store.line = .healthy
        try await rig.eventually("PostgreSQL is resumed") { !loop.leadership.suspension.isSuspensionRequiredOrInEffect }
        loop.leadership.leaseKeeper.endLeaseWithoutReleasingLock()
        await node.store.close()
    }
}
