// The lease on the leader lock. It alone determines how long this member can accept writes, and so prevents
// split-brain.

import PatroniClusterModel
import PatroniSupport

/// Tracks every event that concerns the leader lock, and is the only place that computes these four values:
///
/// - ``claim``: this member's view of its lease, which the rules use.
/// - ``limitForJobs``: the time until which a job can create or keep a primary.
/// - ``deadline``: when the guards terminate a writable PostgreSQL, even if the agent cannot.
/// - ``watchdogDeadline``: the same for a guard that can only reset the host. It also covers a primary that no member
///   could replace, and must be disabled once no write is possible (HA-170, HA-293).
///
/// A lease is measured from before its request was sent, so it expires before the lock does in the DCS (HA-382).
package struct LeaderLease: Sendable, Hashable {
    package private(set) var currentLease = Lease.none
    /// The state on which the last leader race was decided. It is kept until the race is over.
    package private(set) var raceSnapshot: LeaderRaceSnapshot?
    /// This member's promise to another leader not to acquire the lock.
    package private(set) var failsafePromise: FailsafePromise?
    /// The fencing deadline, or nil if it has not been set yet. Until then, a primary left running by an earlier agent
    /// is fenced when that agent's lease expires.
    package private(set) var fencingDeadline: Limit?
    package private(set) var watchdogDeadline = Limit.unlimited

    /// Incremented whenever the claim is given up, so that responses to earlier requests can be ignored.
    private var epoch = 0
    /// The number of pending lock releases. The lock must not be requested until they have finished.
    private var pendingReleases = 0
    private var pendingRequests = 0
    /// The lease duration that the DCS last granted.
    private var grantedDuration: Duration?

    /// Whether maintenance mode is on. No other member takes over then, and no primary is stopped.
    package var isPaused = false { didSet { updateDeadlines() } }
    /// Whether the cluster has ever had other members, or nil if that is not known yet. A sole member cannot be
    /// replaced. Other members can return after a long absence, so the agent persists this flag next to the data.
    package private(set) var hasHadOtherMembers: Bool?
    /// Whether the DCS has been read. Until then, a running replica might have a pending promotion from an earlier
    /// agent.
    private var hasSeenDCS = false
    /// Whether PostgreSQL accepts writes, or will once the leader lock leads to its promotion.
    private var mayWrite = true
    /// Whether PostgreSQL is running as a replica and no job is changing that.
    private var isStandby = false
    /// Whether a stopped PostgreSQL is being started as a replica, which can take longer than the lease. No writes are
    /// assumed until a connection shows its role or another job starts.
    private var isStartingAsReplica = false
    /// Whether PostgreSQL is shutting down and has written its last WAL record. Archiving can continue long after that.
    private var hasWrittenLastRecord = false
    /// The running job.
    private var job: Job?
    /// Whether PostgreSQL has received a promotion request that has not been cancelled. The promotion might not be
    /// complete yet.
    package private(set) var isPromotionRequested = false
    /// The time until which all other members have agreed that this primary continues without the DCS.
    package private(set) var failsafeAgreedUntil: Moment?

    package init() {}

    /// An optional deadline.
    package enum Limit: Sendable, Hashable {
        case unlimited
        case until(Moment)

        package var end: Moment? { if case .until(let end) = self { end } else { nil } }
    }

    // MARK: Deadlines

    /// The deadline for the running job. A bootstrap needs no lease, because no other member has the data yet.
    package var limitForJobs: Limit {
        let isFree =
            switch job {
            case .bootstrap, .bootstrapStandbyLeader: true
            case .promote: isPaused && isPromotionRequested
            default: isPaused
            }
        if isFree { return .unlimited }
        return if case .held(let end) = currentLease { .until(end) } else { .until(Moment(nanoseconds: 0)) }
    }

    /// Returns the deadline to pass to the guards after a change, or nil if there is nothing to update.
    ///
    /// A lease can expire while it is not enforced: in maintenance mode, on a replica, or on a sole member. When it is
    /// enforced again because the DCS is back, its expiry does not mean that the primary was replaced, and this agent
    /// can still renew the lock or stop PostgreSQL. The agent therefore gets one HA cycle before the guards terminate
    /// PostgreSQL.
    package func deadlineUpdate(since old: LeaderLease, at now: Moment) -> Limit? {
        guard case .until(let end)? = fencingDeadline, end <= now else { return fencingDeadline }
        if fencingDeadline == old.fencingDeadline { return nil }
        return old.fencingDeadline == .unlimited && !makesPrimary ? .until(now + Self.maximumCycleDuration) : fencingDeadline
    }

    /// The maximum duration of an HA cycle in which every step is slow.
    static let maximumCycleDuration: Duration = .seconds(10)

    /// Whether the running job creates a primary. Such a job needs a valid lease and gets no extra HA cycle.
    private var makesPrimary: Bool { job == .promote || job == .start(.primary) }

    package func isValid(at now: Moment) -> Bool { currentLease.isValid(at: now) }
    /// Returns a shorter renewal interval if the DCS grants less than `ttl`, so that a response can be as late as with
    /// other backends. Returns nil if one renewal per HA cycle is enough.
    package func renewalInterval(ttl: Duration) -> Duration? {
        guard case .held = currentLease, let grantedDuration, grantedDuration < ttl else { return nil }
        return grantedDuration / 3
    }
    package var isReleasing: Bool { pendingReleases > 0 }
    /// Whether a request for the leader lock is pending, so that this member could become its holder at any time.
    package var hasPendingRequest: Bool { pendingRequests > 0 }

    /// Returns the leader that this member allows to continue without the DCS.
    package func promisedLeader(at now: Moment, me: MemberName) -> MemberName? {
        guard let failsafePromise, failsafePromise.isValid(at: now), failsafePromise.leader != me, !isValid(at: now) else { return nil }
        return failsafePromise.leader
    }

    // MARK: Leader lock

    /// The state of the lease when a request about the leader lock was sent.
    package struct LockRequest: Sendable, Hashable {
        package let sent: Moment
        /// Whether this member held a valid lease when it sent the request.
        package let wasHeld: Bool
        fileprivate let epoch: Int
    }

    /// Must be called before every request for the lock. Returns nil if the request is not allowed, because the lock is
    /// being released or a failsafe promise applies.
    package mutating func beginLockRequest(at now: Moment, me: MemberName) -> LockRequest? {
        if isReleasing || promisedLeader(at: now, me: me) != nil { return nil }
        pendingRequests += 1
        return makeRequest(at: now)
    }

    /// Begins a request for a free lock. `cluster` is the state on which the race was decided, and it is recorded
    /// whether or not a response arrives.
    package mutating func beginRace(basedOn cluster: Cluster?, at now: Moment, me: MemberName) -> LockRequest? {
        guard let request = beginLockRequest(at: now, me: me) else { return nil }
        raceSnapshot = LeaderRaceSnapshot(cluster)
        return request
    }

    /// Captures the lease state before a failsafe request is sent to the other members.
    package func makeRequest(at now: Moment) -> LockRequest {
        LockRequest(sent: now, wasHeld: isValid(at: now), epoch: epoch)
    }

    /// Must be called after every request, even if there was no response. Returns nil if the claim was given up in the
    /// meantime, in which case the response is ignored.
    ///
    /// The lease never exceeds `ttl`, even if the DCS grants more, because the other members assume `ttl` while the DCS
    /// is unreachable.
    package mutating func record(
        _ response: LeaderLockResponse, for request: LockRequest, ttl: Duration
    ) -> LeaderLockOutcome? {
        pendingRequests -= 1
        guard request.epoch == epoch else { return nil }
        switch response {
        case .held(let validity):
            grantedDuration = min(validity, ttl)
            currentLease = .held(until: request.sent + min(validity, ttl))
            (failsafePromise, failsafeAgreedUntil) = (nil, nil)
        case .lostTo:
            currentLease = .none
            raceSnapshot = nil
        case .unknown:
            // The request might still have reached the DCS, and would have shortened the lease if `ttl` was lowered.
            let end = request.sent + min(grantedDuration ?? ttl, ttl)
            if case .held(let until) = currentLease { currentLease = .held(until: min(until, end)) }
        }
        updateDeadlines()
        return response.outcome
    }

    /// Gives up the claim. Responses to pending requests cannot renew it.
    package mutating func giveUp() {
        currentLease = .none
        epoch += 1
    }

    /// Records that a release of the lock has started.
    package mutating func beginRelease() {
        pendingReleases += 1
        giveUp()
    }

    /// Records that a release has finished, so the lock is gone or will expire. If the DCS did not respond, the race
    /// state is kept.
    package mutating func endRelease(_ outcome: WriteOutcome) {
        pendingReleases -= 1
        if case .unknown = outcome { return }
        raceSnapshot = nil
    }

    // MARK: Failsafe mode

    /// Records the members' responses to a failsafe request and returns the resulting claim.
    package mutating func record(
        _ responses: FailsafeResponses, for request: LockRequest, at now: Moment, _ settings: ClusterSettings
    ) -> Lease {
        // The claim was given up in the meantime, so the responses refer to a lease that no longer exists.
        guard request.epoch == epoch else { return .none }
        currentLease = responses.extendedLease(currentLease, sentAt: request.sent, receivedAt: now, settings)
        if responses.areUnanimous, case .held(let end) = currentLease { failsafeAgreedUntil = end }
        updateDeadlines()
        return currentLease
    }

    /// Records a promise. This must happen before the promise is sent.
    package mutating func recordPromise(_ promise: FailsafePromise) { self.failsafePromise = promise }

    // MARK: Leader race

    /// Records the cluster state that was read from the DCS.
    package mutating func observe(_ cluster: Cluster, me: MemberName) {
        hasSeenDCS = true
        raceSnapshot?.observe(cluster, me: me)
        let areThere =
            cluster.members.contains { $0.name != me }
            || cluster.status.retainedSlots?.contains { $0 != me.slotName } == true
        hasHadOtherMembers = hasHadOtherMembers == true || areThere
        updateDeadlines()
    }

    /// Records that an earlier agent of this member has seen other members.
    package mutating func recordOtherMembers() {
        hasHadOtherMembers = true
        updateDeadlines()
    }

    package mutating func recordNoInterveningLeader() { raceSnapshot?.recordNoInterveningLeader() }
    package mutating func recordOwnSyncWrite() { raceSnapshot?.recordOwnSyncWrite() }
    package mutating func recordTakeover(_ state: SyncState, from old: SyncState) { raceSnapshot?.recordTakeover(state, from: old) }

    /// Ends the race, because its winner now has the role that the cluster requires of its leader.
    package mutating func finishRace(at now: Moment) {
        if raceSnapshot?.canEnd == true, isValid(at: now) { raceSnapshot = nil }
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

    /// Records that the rules cancelled the job. A promotion is subject to the lease again, so it stops its server even
    /// in maintenance mode.
    package mutating func recordJobCancellation() { isPromotionRequested = false }

    /// Records that a job has ended. PostgreSQL is treated as a possible primary until the next observation.
    package mutating func recordJobEnd(_ job: Job) {
        if self.job != job { return }
        self.job = nil
        isStandby = false
        updateDeadlines()
    }

    /// Records the observed state of PostgreSQL. The deadline of a released lease stays until the server can no longer
    /// write, and no job can change that without a lease.
    package mutating func observe(_ server: ServerStatus, mayWrite: Bool = true, isStopping: Bool = false) {
        // During a shutdown, a query result can be older than the last WAL record.
        if server == .stopped || server.running != nil && !isStopping { hasWrittenLastRecord = false }
        self.mayWrite = mayWrite
        isStandby = server.running.map { !$0.isPrimary } ?? false
        if server.running != nil { isStartingAsReplica = false }
        if currentLease != .none { return updateDeadlines() }
        switch server {
        case .stopped: disarm()
        // An earlier agent might have requested this replica's promotion, so its deadline stays until the DCS has been
        // read.
        case .running(let running) where !running.isPrimary && (hasSeenDCS || fencingDeadline != nil): disarm()
        case .running, .starting, .unresponsive: break
        }
    }

    package mutating func recordLastWALRecord() {
        hasWrittenLastRecord = true
        watchdogDeadline = .unlimited
    }

    /// Removes both deadlines, so that the guards do not terminate a server that the agent deliberately leaves running.
    package mutating func disarm() { (fencingDeadline, watchdogDeadline) = (.unlimited, .unlimited) }

    private mutating func updateDeadlines() {
        // Maintenance mode also suspends a deadline that an earlier agent has set.
        if isPaused { (fencingDeadline, watchdogDeadline) = (fencingDeadline ?? .unlimited, .unlimited) }
        guard case .held(let end) = currentLease else { return }
        watchdogDeadline = isPaused || hasWrittenLastRecord || isStartingAsReplica || !mayWrite ? .unlimited : .until(end)
        // A replica or a standby leader can outlive its lease, because it accepts no writes.
        let isHarmless = isStartingAsReplica || isStandby && job != .promote
        fencingDeadline = isPaused || hasHadOtherMembers == false || isHarmless ? .unlimited : .until(end)
    }
}
