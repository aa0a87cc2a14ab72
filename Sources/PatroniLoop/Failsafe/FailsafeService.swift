// Failsafe mode: during a DCS outage, the primary keeps running for as long as all other members accept it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FailsafeService {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let failsafe: FailsafeMembership
    private let observations: ObservationBuilder
    private let publisher: StatusPublisher
    private let board: StatusBoard
    private let wakeUp: WakeUpSignal
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, failsafe: FailsafeMembership, observations: ObservationBuilder,
        publisher: StatusPublisher, board: StatusBoard, wakeUp: WakeUpSignal, peers: any PeerClient,
        time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.failsafe = failsafe
        self.observations = observations
        self.publisher = publisher
        self.board = board
        self.wakeUp = wakeUp
        self.peers = peers
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Sends the failsafe request to `members`, and extends the lease if all of them accept it.
    func requestConsent(
        from members: [MemberName: String], by deadline: Moment, isolation: isolated any Actor = #isolation
    ) async
        -> CycleStepResult
    {
        let attempt = lease.current.captureStateForRequest(at: now)
        let own = publisher.memberKeyContent
        let request = FailsafeRequest(
            name: me, connectionURL: own.connectionURL, apiURL: own.apiURL,
            slots: publisher.slotPositions(ownLSN: postgres.primaryLSN), leaseID: lease.id)
        var responses = FailsafeResponses(await peers.requestFailsafeConsent(request, to: members, by: deadline))
        if responses.haveAllAccepted, !lease.isValid, observations.situation.observation.postgresSuspendedSince != nil {
            responses.excludesInterveningPrimary = await areReplicasOfThisPrimary(members)
        }
        for reply in responses.replies { logReply(reply, from: members[reply.name] ?? "") }
        let claim = leaseKeeper.extend(with: responses, to: attempt)
        if lease.isValid { failsafe.recordCheck(responses) }
        board.publishSnapshot()
        return .failsafeResponses(responses, claim)
    }

    private func areReplicasOfThisPrimary(_ addresses: [MemberName: String], isolation: isolated any Actor = #isolation)
        async -> Bool
    {
        guard let own = postgres.lastStatusAsPrimary?.running?.timeline else { return false }
        let members = addresses.sorted { $0.key < $1.key }.map { name, url in
            var member = Member(name: name)
            member.apiURL = url
            return member
        }
        return await peers.status(of: members, by: now + Situation.peerQueryTimeout).allSatisfy {
            // A stopped server reports no timeline. One that has stepped down is neither crashed nor known as stopped.
            let hasStoppedAsReplica = $0.response?.state == .crashed || failsafe.stoppedMembers.contains($0.name)
            return !$0.mightBePrimary && ($0.response?.timeline.map { $0 <= own } ?? hasStoppedAsReplica)
        }
    }

    /// Handles a primary's request to continue without the DCS. By accepting, this member promises not to request the
    /// leader lock for `ttl`, so the promise is recorded before the response is returned.
    func handle(_ request: FailsafeRequest, isolation: isolated any Actor = #isolation) -> FailsafeConsent {
        if failsafe.hasRecordedExit { return .refused(.agentIsExiting) }
        // A pending request for the leader lock might succeed, or might have succeeded already.
        let isAcquiring = lease.current.hasPendingLockRequest
        if let refusal = observations.situation.failsafeRefusal(to: request.name, isAcquiringLock: isAcquiring) {
            return .refused(refusal)
        }
        leaseKeeper.recordPromise(
            FailsafePromise(
                leader: request.name, connectionURL: request.connectionURL, apiURL: request.apiURL,
                leaderSlotLSNs: request.slots, until: now + settings.ttl, leaseID: request.leaseID))
        board.publishSnapshot()
        return .accepted(postgres.status.running?.position, for: settings.ttl)
    }

    /// Records that `leader` has stepped down. This releases the member from its failsafe promise for that lease, and
    /// from any promise that it made to `leader` before the agent restarted.
    func handleStepDown(of leader: MemberName, leaseID: String?, isolation: isolated any Actor = #isolation) {
        if let leaseID { leaseKeeper.recordStepDown(of: leader, leaseID: leaseID) }
        failsafe.recordStepDown(of: leader)
        if cluster.current?.isLeaderLockFree == true { wakeUp.wake(.apiRequest) }
    }

    private func logReply(_ reply: FailsafeReply, from address: String) {
        let endpoint = MemberURL.failsafeURL(address)
        switch reply.response {
        case .accepted: log.info("Got response from \(reply.name) \(endpoint): Accepted")
        case .refused(let text): log.info("Got response from \(reply.name) \(endpoint): \(text)")
        case .unreachable(let reason): log.warning("Request failed to \(reply.name): POST \(endpoint) (\(reason))")
        }
    }
}
