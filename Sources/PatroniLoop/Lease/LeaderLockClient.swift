// Sends the requests for the leader lock to the DCS, on behalf of `LeaseKeeper`.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

enum LockRequest: Equatable {
    /// Acquires a lock that no member holds.
    case acquire
    /// Renews the lock. `reportingLSN` must be false if the cached state of PostgreSQL is stale.
    case renew(reportingLSN: Bool)
    /// Takes the lock from an unresponsive leader in a sealed failover.
    case takeOver
    /// Takes the lock back after the DCS has lost changes.
    case reclaimAfterDCSRollback

    var competesForLeadership: Bool { self == .acquire || self == .takeOver }
}

final class LeaderLockClient {
    private var pendingRequest: Task<LeaderLockResponse, Never>?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let publisher: StatusPublisher
    private let board: StatusBoard
    private let rollback: DCSRollbackHandler
    private let syncPlanner: SyncPlanner
    private let takeoverLists: TakeoverLists
    private let heartbeats: HeartbeatService
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, lease: LeaseStatus, publisher: StatusPublisher,
        board: StatusBoard, rollback: DCSRollbackHandler, syncPlanner: SyncPlanner, takeoverLists: TakeoverLists,
        heartbeats: HeartbeatService, dcs: any DCSClient, peers: any PeerClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.lease = lease
        self.publisher = publisher
        self.board = board
        self.rollback = rollback
        self.syncPlanner = syncPlanner
        self.takeoverLists = takeoverLists
        self.heartbeats = heartbeats
        self.dcs = dcs
        self.peers = peers
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Sends one request for the leader lock. Returns the response and, in a sealed failover, the takeover list that
    /// was written together with the lock.
    func send(_ kind: LockRequest, wasHeld: Bool) async -> (answer: LeaderLockResponse, takeover: Takeover?) {
        let deadline = lease.dcsRequestDeadline()
        let includesStatus =
            kind == .renew(reportingLSN: true) && wasHeld && dcs.capabilities.contains(.statusInLeaderObject)
        let status = includesStatus ? publisher.makeLeaderStatus() : nil
        let takeover =
            kind == .takeOver
            ? Takeover(
                cluster.current, me: me, settings: settings,
                isFirstCommitSynchronous: syncPlanner.isFirstCommitSynchronous)
            : nil
        if let takeover {
            let leader = cluster.current?.leader?.name.text ?? "None"
            log.warning(
                "sealed failover: taking over the leader lock from \"\(leader)\", writing \(takeover.keyContentAsJSON)")
        }
        let request = Task { [dcs, state = cluster.current, me] in
            if kind == .reclaimAfterDCSRollback { return await dcs.reclaimLeaderLock(in: state, as: me, by: deadline) }
            if let takeover { return await takeover.send(to: dcs, by: deadline) }
            if kind == .acquire { return await dcs.acquireLeader(by: deadline) }
            return await dcs.renewLeader(reporting: status, by: deadline)
        }
        pendingRequest = request
        var response = await request.value
        pendingRequest = nil
        if case .renew = kind { response = await rollback.correctRenewalResultForRollback(response) }
        return (response, takeover)
    }

    /// Updates the cached cluster state to show this member as the lock holder. Otherwise a shutdown or switchover
    /// before the next DCS read would not release the lock.
    func recordSuccess(
        of attempt: LeaderLease.StateAtRequest, takeover: Takeover?, isolation: isolated any Actor = #isolation
    ) {
        cluster.recordLockHeld(by: me)
        if let takeover { recordTakeover(takeover) }
        takeoverLists.recordLockHeld(at: attempt.sentAt)
        if !attempt.wasLeaseValid { publisher.inheritRetainedSlots() }
    }

    private func recordTakeover(_ takeover: Takeover, isolation: isolated any Actor = #isolation) {
        board.countTakeover()
        switch takeover {
        case .viaSyncKey(let state, _, _):
            cluster.recordWrite(state, version: state.version)
            takeoverLists.recordWrite(TakeoverList(state), .written(nil))
        case .viaSuccessorsKey(let list, _, _):
            cluster.recordWrite(list)
            takeoverLists.recordWrite(list, .written(nil))
        }
        heartbeats.startIfNeeded()
    }

    func release(lastLSN: LSN?) async -> WriteOutcome {
        // Wait for a pending lock request first. A renewal that reached the DCS after the release would acquire the
        // lock again.
        _ = await pendingRequest?.value
        // Send the request in a separate task, so that cancelling the job does not abandon a request that is in flight.
        return await Task { [dcs, deadline = now + settings.retryTimeout] in
            await dcs.releaseLeader(position: lastLSN, by: deadline)
        }.value
    }

    /// In failsafe mode, notifies the other members that this member is not a primary. Without the notification, a member
    /// waits for up to `ttl` before taking over if it has made a failsafe promise, or if its previous agent process might have.
    func notifyPeers(ofReleasing leaseID: String) async {
        guard settings.isFailsafeModeEnabled, let others = cluster.current?.members.filter({ $0.name != me }) else {
            return
        }
        await peers.announceStepDown(of: me, leaseID: leaseID, to: others, by: now + .milliseconds(300))
    }
}

extension DCSClient {
    /// Takes the leader lock back from its holder in a restored DCS. The method writes the `successors` key first, and
    /// makes the lock request conditional on that key's version. Every promotion rewrites the key, so a delayed request
    /// cannot take the lock from a later leader.
    fileprivate func reclaimLeaderLock(in restored: Cluster?, as me: MemberName, by deadline: Moment) async
        -> LeaderLockResponse
    {
        guard let restored, let holder = restored.leaderName else { return await acquireLeader(by: deadline) }
        let list = TakeoverList(of: me, [], after: Heartbeat.noTakeoverPromiseDuration)
        if case .written(let version?) = await writeSuccessors(
            list, ifVersion: restored.successors.version, by: deadline)
        {
            let response = await takeOver(from: holder, writing: list, ifVersion: version, by: deadline)
            if response != .lostTo(nil) { return response }
        }
        return .unknown(
            DCSError(
                .unavailable, "could not reclaim the leader lock from \"\(holder)\" after the DCS lost recent changes"))
    }
}
