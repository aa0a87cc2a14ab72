// The only code that changes the lease, and the read-only view of the lease that all other components use.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Read access to the lease. The setter is private to this file, so only ``LeaseKeeper`` can change the lease.
final class LeaseStatus {
    fileprivate(set) var current = LeaderLease()

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let agentID: String
    private let leaseGuard: any LeaseGuard
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, ruleState: RuleStateHolder, agentID: String,
        leaseGuard: any LeaseGuard, time: any TimeSource
    ) {
        self.agentID = agentID
        self.leaseGuard = leaseGuard
        self.config = config
        self.postgres = postgres
        self.ruleState = ruleState
        self.time = time
        current.isPaused = config.settings.isPaused
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    var isValid: Bool { current.isValid(at: now) }

    /// Identifies the lease to other members. It changes whenever the lease is given up.
    var id: String { "\(agentID).\(current.leaseGeneration)" }

    /// When the lease expires or has expired. Nil if this member does not claim the leader lock.
    var expiry: Moment? { if case .held(let until) = current.currentLease { until } else { nil } }

    /// Whether this member is allowed to accept writes. In maintenance mode a primary needs no lease.
    var allowsWrites: Bool { isValid || settings.isPaused && ruleState.role == .primary }

    /// Whether the lease has only enough time left to stop PostgreSQL. Always false in maintenance mode, which has no
    /// failover.
    var isAboutToExpire: Bool {
        if settings.isPaused { return false }
        return expiry.map { now >= $0 - Timeouts.stopMarginBeforeLeaseExpiry } ?? true
    }

    /// When a shutdown that still allows commits must be escalated. Nil in maintenance mode.
    var fencingTime: Moment? {
        settings.isPaused ? nil : expiry.map { $0 - Timeouts.fencingMarginBeforeLeaseExpiry } ?? now
    }

    /// The leader that this member has accepted in failsafe mode, while that promise is valid.
    var failsafeLeader: MemberName? { current.failsafePromiseRecipient(at: now, me: me) }

    /// Returns the deadline for a DCS request. It leaves a leader enough time to stop PostgreSQL before the lease expires.
    func dcsRequestDeadline() -> Moment {
        let regular = now + settings.retryTimeout
        guard let expiry else { return min(regular, deadlineBeforeInheritedFencing ?? regular) }
        // The lease has expired while the agent was frozen, so another member might be the leader.
        if expiry <= now { return postgres.status.isPrimary && !settings.isPaused ? now + .seconds(1) : regular }
        // Failsafe mode needs time to query the other members.
        let reserve: Duration = settings.isFailsafeModeEnabled ? min(.seconds(3), settings.ttl / 6) : .zero
        return min(regular, max(expiry - settings.shutdownMarginBeforeLeaseExpiry - reserve, now + .milliseconds(500)))
    }

    /// A restarted agent has no lease, but must stop PostgreSQL cleanly before the lease of its predecessor ends.
    private var deadlineBeforeInheritedFencing: Moment? {
        guard current.fencingDeadline == nil, let fencing = leaseGuard.fencerDeadline, now < fencing else { return nil }
        return max(fencing - Timeouts.stopMarginBeforeLeaseExpiry, now + .milliseconds(500))
    }
}

/// Acquires, renews and releases the leader lock. Every change to the lease is passed synchronously to the running job,
/// the fencer and the watchdog. `LeaderLease` computes the deadlines.
final class LeaseKeeper {
    /// The result of a request for the leader lock.
    typealias LockResult = (outcome: LeaderLockOutcome, claim: Lease)

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let lockClient: LeaderLockClient
    private let leaseFile: LeaseFile
    private let fencing: FencingController
    private let suspension: SuspensionController
    private let heartbeats: HeartbeatService
    private let board: StatusBoard
    private let observer: (any AgentObserver)?
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, jobs: JobStatus, lease: LeaseStatus,
        lockClient: LeaderLockClient, leaseFile: LeaseFile, fencing: FencingController,
        suspension: SuspensionController, heartbeats: HeartbeatService, board: StatusBoard,
        observer: (any AgentObserver)?, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.jobs = jobs
        self.lease = lease
        self.lockClient = lockClient
        self.leaseFile = leaseFile
        self.fencing = fencing
        self.suspension = suspension
        self.heartbeats = heartbeats
        self.board = board
        self.observer = observer
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    // MARK: The leader lock

    /// Sends one request for the leader lock. The lease is measured from just before the request is sent, so the lease
    /// always expires before the lock expires in the DCS.
    @discardableResult
    func request(_ kind: LockRequest, isolation: isolated any Actor = #isolation) async -> LockResult {
        let started = update { [now, me, state = cluster.current] in
            kind.competesForLeadership
                ? $0.beginRace(basedOn: state, at: now, me: me) : $0.beginLockRequest(at: now, me: me)
        }
        guard let attempt = started else {
            return (.lostTo(lease.current.isReleasingLock ? nil : lease.failsafeLeader), .none)
        }
        let ttl = settings.ttl
        let (response, takeover) = await lockClient.send(kind, wasHeld: attempt.wasLeaseValid)
        // Ignore the response if this member gave up the lease while the request was in flight.
        guard let outcome = update({ $0.record(response, for: attempt, ttl: ttl) }) else {
            return (.lostTo(nil), .none)
        }
        switch outcome {
        case .held:
            if case .viaSyncKey(let state, let sealed, _)? = takeover {
                update { $0.recordSealedTakeover(newSync: state, oldSync: sealed) }
            }
            lockClient.recordSuccess(of: attempt, takeover: takeover)
            board.publishSnapshot()
        case .lostTo(let other):
            let holder = other.map { ": it is held by \"\($0)\"" } ?? ""
            log.warning("this member does not hold the leader lock\(holder)")
            board.publishSnapshot()
        case .unknown(let failure):
            log.warning("could not acquire or renew the leader lock: \(failure)")
        }
        return (outcome, lease.current.currentLease)
    }

    /// Renews the lock until the returned task is cancelled. A shutdown can outlast the lease, and no replica must be promoted
    /// while the primary is still stopping.
    func startRenewing(isolation: isolated any Actor = #isolation) -> Task<Void, Never> {
        Task {
            while !Task.isCancelled {
                await time.sleep(until: now + min(settings.loopWait, settings.ttl / 3))
                guard !Task.isCancelled, !lease.current.isReleasingLock, lease.isValid else { continue }
                let start = time.wallTime
                if case .held = await request(.renew(reportingLSN: false), isolation: isolation).outcome {
                    cluster.recordRenewalDuringShutdown(at: start)
                    board.publishSnapshot()
                }
            }
        }
    }

    /// Call this method when the agent exits and PostgreSQL has stopped, because the member then becomes unreachable.
    func announceDeparture() async { await lockClient.notifyPeers(ofReleasing: lease.id) }

    /// Releases the leader lock. The lease ends before the request is sent.
    @discardableResult
    func release(lastLSN: LSN?, isolation: isolated any Actor = #isolation) async -> WriteOutcome {
        let leaseID = lease.id
        update { $0.beginRelease() }
        if jobs.isDemoting { jobs.markIrreversible() }
        board.publishSnapshot()
        let notifyPeers = bindToActor {
            _ = isolation
            await self.lockClient.notifyPeers(ofReleasing: leaseID)
        }
        async let notification: Void = notifyPeers()
        let outcome = await lockClient.release(lastLSN: lastLSN)
        update { $0.endRelease(outcome) }
        cluster.recordLockReleased(by: me)
        if case .unknown(let failure) = outcome {
            log.error("could not release the leader lock, leaving it to expire: \(failure)")
        }
        // Wait until the other members have been notified, because the agent might exit right after this call.
        await notification
        return outcome
    }

    /// Ends the lease and leaves the lock in the DCS untouched.
    func endLeaseWithoutReleasingLock(isolation: isolated any Actor = #isolation) {
        update { $0.giveUp() }
        board.publishSnapshot()
    }

    /// Continues the lease of the previous agent process. Returns its remaining validity, or nil if it cannot be continued.
    func inherit(_ saved: PersistedLease, isolation: isolated any Actor = #isolation) -> Duration? {
        let remaining = saved.until - now
        guard !settings.isPaused, remaining > .zero,
            let attempt = update({ [me] in $0.beginLockRequest(at: saved.until - remaining, me: me) })
        else { return nil }
        _ = update { $0.record(.held(for: remaining), for: attempt, ttl: remaining) }
        return remaining
    }

    // MARK: Failsafe mode

    /// Extends the lease if all members have accepted this leader. The extension is counted from the start of `attempt`.
    func extend(
        with responses: FailsafeResponses, to attempt: LeaderLease.StateAtRequest,
        isolation: isolated any Actor = #isolation
    ) -> Lease {
        update { [now, settings] in $0.record(responses, for: attempt, at: now, settings) }
    }

    /// Commits this member not to request the leader lock until the promise expires.
    func recordPromise(_ promise: FailsafePromise, isolation: isolated any Actor = #isolation) {
        update { [now] in $0.recordFailsafePromise(promise, at: now) }
    }

    func recordStepDown(of leader: MemberName, leaseID: String, isolation: isolated any Actor = #isolation) {
        update { $0.recordStepDown(of: leader, leaseID: leaseID) }
    }

    // MARK: Observations

    func observe(_ state: Cluster, isolation: isolated any Actor = #isolation) {
        update { [me] in $0.observe(state, me: me) }
        // End the lease if another member holds the lock, which means that a standby has taken over early. A demotion
        // would also end the lease, but none follows if the fencer has already killed PostgreSQL.
        if let leader = state.leader?.name, leader != me, lease.isValid,
            cluster.rollbackDetector.rollback?.allowsReclaimingLock(from: leader, at: now) != true
        {
            endLeaseWithoutReleasingLock()
        }
    }

    func observe(_ status: ServerStatus, mayWrite: Bool, isStopping: Bool, isolation: isolated any Actor = #isolation) {
        update { $0.observe(status, mayWrite: mayWrite, isStopping: isStopping) }
    }

    /// Adapts the lease to changed settings. A lower `ttl` shortens the lease at the next renewal, so the lease file is
    /// updated first. Otherwise the next agent process could rely on the old, longer lease.
    func applySettings(replacing previous: ClusterSettings, isolation: isolated any Actor = #isolation) async {
        update { [settings] in $0.isPaused = settings.isPaused }
        if settings.ttl < previous.ttl { leaseFile.excludeCurrentLeaseFromFile() }
        if settings != previous { await leaseFile.save() }
    }

    /// An event that updates the lease's bookkeeping without changing whether this member holds the leader lock.
    enum Event {
        /// A previous agent process has recorded that the cluster has other members.
        case clusterHasHadOtherMembers
        case jobStarted(Job)
        /// The rules are about to cancel the running job.
        case jobCancelling
        case jobEnded(Job)
        /// The DCS shows that no other member has been the leader since the race began.
        case noInterveningLeaderVerified
        /// `/sync` names this member as the leader.
        case syncKeyNamesThisLeader
        case promotionSignalled
        /// This member runs in the leader's role, so the leader race is over.
        case leadershipEstablished
        /// PostgreSQL is shutting down and can no longer commit.
        case writesStopped
        /// PostgreSQL has stopped or is deliberately left running, so it must not be fenced.
        case fencingUnneeded
    }

    func record(_ event: Event, isolation: isolated any Actor = #isolation) {
        update { [now] lease in
            switch event {
            case .clusterHasHadOtherMembers: lease.recordClusterHadOtherMembers()
            case .jobStarted(let job): lease.recordJobStart(job)
            case .jobCancelling: lease.recordJobCancellation()
            case .jobEnded(let job): lease.recordJobEnd(job)
            case .noInterveningLeaderVerified: lease.recordNoInterveningLeader()
            case .syncKeyNamesThisLeader: lease.recordOwnSyncWrite()
            case .promotionSignalled: lease.recordPromotionRequest()
            case .leadershipEstablished: lease.finishRace(at: now)
            case .writesStopped: lease.recordLastWALRecord()
            case .fencingUnneeded: lease.disarmFencerAndWatchdog()
            }
        }
    }

    /// Changes the lease and passes the change to the components that depend on it, without an intervening `await`. All
    /// changes to the lease go through this method.
    private func update<Result>(isolation: isolated any Actor = #isolation, _ change: (inout LeaderLease) -> Result)
        -> Result
    {
        let previous = lease.current
        let result = change(&lease.current)
        let isClaimChanged = lease.current.currentLease != previous.currentLease
        if isClaimChanged {
            observer?.didUpdateLease(to: lease.current.currentLease)
            // Restart the heartbeats if needed. A renewal can restore a lease that expired while the agent was frozen,
            // and writes then depend on the standbys' promises again.
            heartbeats.startIfNeeded()
        }
        fencing.leaseDidChange(from: previous, isSuspended: suspension.isPostgresSuspended)
        if isClaimChanged { leaseFile.saveInBackground() }
        return result
    }
}
