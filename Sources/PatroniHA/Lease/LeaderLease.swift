// Tracks the lease on the leader lock. The lease prevents split-brain by limiting how long this member can accept
// writes.

import PatroniClusterModel
import PatroniSupport

/// Tracks every event that concerns the leader lock, and is the only place that computes these four values:
///
/// ``currentLease`` is this member's view of its lease, which the rules use.
///
/// ``jobDeadline`` is the time until which a job can create or keep a primary.
///
/// ``fencingDeadline`` is when the fencer terminates a writable PostgreSQL, even if the agent is frozen.
///
/// ``watchdogDeadline`` is the same deadline for the watchdog, which can only reset the host. It also covers a primary
/// that no member could replace, and must be disabled once no write is possible (HA-170, HA-293).
///
/// A lease is measured from just before its request was sent, so it expires before the lock expires in the DCS
/// (HA-382).
package struct LeaderLease: Sendable, Hashable {
    package private(set) var currentLease = Lease.none
    /// When the request that last extended the lease was sent.
    package private(set) var extendedAt: Moment?
    /// The DCS state at the time when this member last tried to acquire the leader lock. The value is cleared when the
    /// leader race is over.
    package private(set) var raceSnapshot: LeaderRaceSnapshot?
    /// This member's promise, in failsafe mode, not to acquire the leader lock while another primary continues without
    /// the DCS.
    package private(set) var failsafePromise: FailsafePromise?
    /// When the fencer terminates a writable PostgreSQL. The value is nil until this agent sets a deadline. Until then,
    /// the deadline set by the previous agent process stays in force.
    package private(set) var fencingDeadline: Deadline?
    package private(set) var watchdogDeadline = Deadline.unlimited

    /// A counter that is incremented whenever the lease is given up, so that responses to earlier lock requests can be
    /// ignored.
    package private(set) var leaseGeneration = 0
    /// The number of pending lock releases. The lock must not be requested until they have finished.
    private var pendingLockReleaseCount = 0
    private var pendingLockRequestCount = 0
    /// The lease duration that the DCS last granted.
    private var grantedDuration: Duration?

    /// Whether maintenance mode is on. In maintenance mode no other member takes over, and no primary is stopped.
    package var isPaused = false { didSet { updateDeadlines() } }
    /// Whether the cluster has ever had other members, or nil if that is not known yet. A single-member cluster needs
    /// no fencing, because no failover is possible. The flag is saved on disk, because other members can return after a
    /// long absence.
    package private(set) var hasHadOtherMembers: Bool?
    /// Whether this agent has read the DCS at least once. Before the first read, a running replica must be assumed to
    /// have a promotion request from the previous agent process.
    private var hasSeenDCS = false
    /// Whether PostgreSQL accepts writes, or is about to be promoted because this member holds the leader lock.
    private var mayPostgresAcceptWrites = true
    /// Whether PostgreSQL is running as a replica and no job is changing that.
    private var isStandby = false
    /// Whether PostgreSQL is being started as a replica. Such a start can outlast the lease, so the server is treated
    /// as read-only until a connection shows its role or another job starts.
    private var isStartingAsReplica = false
    /// Whether PostgreSQL is shutting down and can no longer commit. The checkpoint and archiving can take long after that.
    private var hasWrittenLastWALRecord = false
    /// The running job.
    private var job: Job?
    /// Whether PostgreSQL has received a promotion request that has not been cancelled. The promotion might not be
    /// complete yet.
    package private(set) var isPromotionRequested = false
    /// When the other members' failsafe consent expires. Until then, this primary can run without the DCS.
    package private(set) var failsafeAgreedUntil: Moment?

    package init() {}

    /// An optional deadline.
    package enum Deadline: Sendable, Hashable {
        case unlimited
        case until(Moment)

        package var end: Moment? { if case .until(let end) = self { end } else { nil } }
    }

    // MARK: Deadlines

    /// The deadline for the running job. A bootstrap needs no lease, because no other member has the data yet.
    package var jobDeadline: Deadline {
        let needsNoLease =
            switch job {
            case .bootstrap, .bootstrapStandbyLeader: true
            case .promote: isPaused && isPromotionRequested
            default: isPaused
            }
        if needsNoLease { return .unlimited }
        return if case .held(let end) = currentLease { .until(end) } else { .until(Moment(nanoseconds: 0)) }
    }

    /// Returns the new deadline for the fencer, or nil if no update is needed.
    ///
    /// Fencing is disabled in maintenance mode, on a replica and in a single-member cluster, and the lease can expire
    /// during that time. Such an expiry does not mean that the primary was replaced. When fencing is enabled again, the
    /// deadline is therefore extended by one HA cycle, so that the agent can renew the leader lock or stop PostgreSQL.
    package func fencingDeadlineUpdate(since old: LeaderLease, at now: Moment) -> Deadline? {
        guard case .until(let end)? = fencingDeadline, end <= now else { return fencingDeadline }
        if fencingDeadline == old.fencingDeadline { return nil }
        return old.fencingDeadline == .unlimited && !isJobCreatingPrimary
            ? .until(now + Self.maximumCycleDuration) : fencingDeadline
    }

    /// The maximum duration of an HA cycle in which every step is slow.
    static let maximumCycleDuration: Duration = .seconds(10)

    /// Whether the running job promotes PostgreSQL or starts it as a primary. Such a job needs a valid lease, so an
    /// expired deadline is not extended for it.
    private var isJobCreatingPrimary: Bool { job == .promote || job == .start(.primary) }

    package func isValid(at now: Moment) -> Bool { currentLease.isValid(at: now) }
    /// Returns the interval between lock renewals if the DCS grants a lease shorter than `ttl`, or nil if one renewal
    /// per HA cycle is enough. Renewing more often lets the shorter lease survive the same DCS delays as a full one.
    package func renewalInterval(ttl: Duration) -> Duration? {
        guard case .held = currentLease, let grantedDuration, grantedDuration < ttl else { return nil }
        return grantedDuration / 3
    }
    package var isReleasingLock: Bool { pendingLockReleaseCount > 0 }
    /// Whether a request for the leader lock is pending, so that this member could become its holder at any time.
    package var hasPendingLockRequest: Bool { pendingLockRequestCount > 0 }

    /// Returns the primary that holds this member's valid failsafe promise (a promise not to take over), or nil if
    /// there is none.
    package func failsafePromiseRecipient(at now: Moment, me: MemberName) -> MemberName? {
        guard let failsafePromise, failsafePromise.isValid(at: now), failsafePromise.leader != me, !isValid(at: now)
        else { return nil }
        return failsafePromise.leader
    }

    // MARK: Leader lock

    /// A snapshot of the lease, taken when a leader lock request or failsafe request is sent.
    package struct StateAtRequest: Sendable, Hashable {
        package let sentAt: Moment
        /// Whether this member held a valid lease when it sent the request.
        package let wasLeaseValid: Bool
        fileprivate let leaseGeneration: Int
    }

    /// Must be called before every request for the lock. Returns nil if the request is not allowed, because the lock is
    /// being released or a failsafe promise applies.
    package mutating func beginLockRequest(at now: Moment, me: MemberName) -> StateAtRequest? {
        if isReleasingLock || failsafePromiseRecipient(at: now, me: me) != nil { return nil }
        pendingLockRequestCount += 1
        return captureStateForRequest(at: now)
    }

    /// Begins a request for a free leader lock. `cluster` is the DCS state on which the rules based that decision. It
    /// is saved now, so that it is available even if the DCS never responds.
    package mutating func beginRace(basedOn cluster: Cluster?, at now: Moment, me: MemberName) -> StateAtRequest? {
        guard let request = beginLockRequest(at: now, me: me) else { return nil }
        raceSnapshot = LeaderRaceSnapshot(cluster)
        return request
    }

    /// Captures the lease state before a failsafe request is sent to the other members.
    package func captureStateForRequest(at now: Moment) -> StateAtRequest {
        StateAtRequest(sentAt: now, wasLeaseValid: isValid(at: now), leaseGeneration: leaseGeneration)
    }

    /// Records the result of a request for the leader lock. It must be called after every request, even if there was no
    /// response. Returns nil and ignores the response if the lease was given up in the meantime.
    ///
    /// The lease never exceeds `ttl`, even if the DCS grants more, because the other members assume `ttl` while the DCS
    /// is unreachable.
    package mutating func record(
        _ response: LeaderLockResponse, for request: StateAtRequest, ttl: Duration
    ) -> LeaderLockOutcome? {
        pendingLockRequestCount -= 1
        guard request.leaseGeneration == leaseGeneration else { return nil }
        switch response {
        case .held(let validity):
            grantedDuration = min(validity, ttl)
            currentLease = .held(until: request.sentAt + min(validity, ttl))
            (extendedAt, failsafePromise, failsafeAgreedUntil) = (request.sentAt, nil, nil)
        case .lostTo:
            currentLease = .none
            raceSnapshot = nil
        case .unknown:
            // Shorten the lease if `ttl` has been lowered. The unanswered request might have reached the DCS and
            // applied the lower value.
            let end = request.sentAt + min(grantedDuration ?? ttl, ttl)
            if case .held(let until) = currentLease { currentLease = .held(until: min(until, end)) }
        }
        updateDeadlines()
        return response.outcome
    }

    /// Gives up the lease. Responses to pending lock requests cannot renew it.
    package mutating func giveUp() {
        currentLease = .none
        leaseGeneration += 1
    }

    /// Records that a release of the lock has started.
    package mutating func beginRelease() {
        pendingLockReleaseCount += 1
        giveUp()
    }

    /// Records that an attempt to release the leader lock has finished. The snapshot of the last leader race is
    /// discarded unless the outcome of the release is unknown.
    package mutating func endRelease(_ outcome: WriteOutcome) {
        pendingLockReleaseCount -= 1
        if case .unknown = outcome { return }
        raceSnapshot = nil
    }

    // MARK: Failsafe mode

    /// Records the members' responses to a failsafe request and returns the resulting lease.
    package mutating func record(
        _ responses: FailsafeResponses, for request: StateAtRequest, at now: Moment, _ settings: ClusterSettings
    ) -> Lease {
        // Ignore the responses if the lease was given up after the failsafe request was sent.
        guard request.leaseGeneration == leaseGeneration else { return .none }
        currentLease = responses.extendedLease(currentLease, sentAt: request.sentAt, receivedAt: now, settings)
        if responses.haveAllAccepted, case .held(let end) = currentLease {
            (extendedAt, failsafeAgreedUntil) = (request.sentAt, end)
        }
        updateDeadlines()
        return currentLease
    }

    /// Records this member's failsafe promise not to take over. It must be recorded before the response is sent to the
    /// primary.
    package mutating func recordFailsafePromise(_ promise: FailsafePromise, at now: Moment) {
        let previous = failsafePromise
        failsafePromise = promise
        // Requests can arrive out of order, so the end of either lease does not end a promise that covers both.
        if let previous, previous.isValid(at: now), previous.leaseID != promise.leaseID {
            failsafePromise?.leaseID = nil
        }
    }

    /// Ends the failsafe promise if it has extended only the lease `leaseID`, which `leader` has given up for good.
    package mutating func recordStepDown(of leader: MemberName, leaseID: String) {
        if failsafePromise?.leader == leader, failsafePromise?.leaseID == leaseID { failsafePromise = nil }
    }

    // MARK: Leader race

    /// Records the cluster state that was read from the DCS.
    package mutating func observe(_ cluster: Cluster, me: MemberName) {
        hasSeenDCS = true
        raceSnapshot?.observe(cluster, me: me)
        let hasOtherMembers =
            cluster.members.contains { $0.name != me }
            || cluster.status.retainedSlots?.contains { $0 != me.slotName } == true
        hasHadOtherMembers = hasHadOtherMembers == true || hasOtherMembers
        updateDeadlines()
    }

    /// Records that the cluster had other members before this agent started.
    package mutating func recordClusterHadOtherMembers() {
        hasHadOtherMembers = true
        updateDeadlines()
    }

    package mutating func recordNoInterveningLeader() { raceSnapshot?.recordNoInterveningLeader() }
    package mutating func recordOwnSyncWrite() { raceSnapshot?.recordOwnSyncWrite() }
    package mutating func recordSealedTakeover(newSync state: SyncState, oldSync old: SyncState) {
        raceSnapshot?.recordSealedTakeover(newSync: state, oldSync: old)
    }

    /// Discards the snapshot of the leader race if the lease is valid. Call this after this member has won the race and
    /// PostgreSQL is running as the primary or standby leader.
    package mutating func finishRace(at now: Moment) {
        raceSnapshot?.recordLeaderRole()
        if raceSnapshot?.canRaceEnd == true, isValid(at: now) { raceSnapshot = nil }
    }

    // MARK: Jobs and server state

    package mutating func recordJobStart(_ job: Job) {
        (self.job, isPromotionRequested) = (job, false)
        isStartingAsReplica =
            switch job {
            case .start(.standby), .start(.standbyLeader): true
            default: false
            }
        updateDeadlines()
    }

    package mutating func recordPromotionRequest() { isPromotionRequested = true }

    /// Records that the rules cancelled the running job. The lease deadline then applies to a cancelled promotion
    /// again, so the job stops PostgreSQL even in maintenance mode.
    package mutating func recordJobCancellation() { isPromotionRequested = false }

    /// Records that a job has ended. PostgreSQL is treated as a possible primary until the next observation.
    package mutating func recordJobEnd(_ job: Job) {
        if self.job != job { return }
        self.job = nil
        isStandby = false
        updateDeadlines()
    }

    /// Records the observed state of PostgreSQL. After the lease was given up, the fencing deadline stays in force
    /// until PostgreSQL can no longer accept writes. No job can make PostgreSQL writable again without a new lease.
    package mutating func observe(_ server: ServerStatus, mayWrite: Bool = true, isStopping: Bool = false) {
        // Keep `hasWrittenLastWALRecord` set during a shutdown. An observation of a running server might predate the
        // last WAL record.
        if server == .stopped || server.running != nil && !isStopping { hasWrittenLastWALRecord = false }
        self.mayPostgresAcceptWrites = mayWrite
        isStandby = server.running.map { !$0.isPrimary } ?? false
        if server.running != nil { isStartingAsReplica = false }
        if currentLease != .none { return updateDeadlines() }
        switch server {
        case .stopped: disarmFencerAndWatchdog()
        // A running replica needs no fencing, so disarm the fencer and the watchdog. Wait for the first DCS read,
        // though, because the previous agent process might have requested a promotion.
        case .running(let running) where !running.isPrimary && (hasSeenDCS || fencingDeadline != nil):
            disarmFencerAndWatchdog()
        case .running, .starting, .unresponsive: break
        }
    }

    package mutating func recordLastWALRecord() {
        hasWrittenLastWALRecord = true
        watchdogDeadline = .unlimited
    }

    /// Removes both deadlines, so that neither the fencer nor the watchdog terminates a server that the agent
    /// deliberately leaves running.
    package mutating func disarmFencerAndWatchdog() { (fencingDeadline, watchdogDeadline) = (.unlimited, .unlimited) }

    private mutating func updateDeadlines() {
        // In maintenance mode, also lift a fencing deadline that the previous agent process has set.
        if isPaused { (fencingDeadline, watchdogDeadline) = (fencingDeadline ?? .unlimited, .unlimited) }
        guard case .held(let end) = currentLease else { return }
        // Do not fence a replica or a standby leader when the lease expires, because neither accepts writes.
        let isHarmless = isStartingAsReplica || isStandby && job != .promote
        watchdogDeadline =
            isPaused || hasWrittenLastWALRecord || isHarmless || !mayPostgresAcceptWrites ? .unlimited : .until(end)
        fencingDeadline = isPaused || hasHadOtherMembers == false || isHarmless ? .unlimited : .until(end)
    }
}
