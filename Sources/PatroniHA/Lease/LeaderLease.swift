// The lease on the leader key. It alone decides until when this member may accept writes, which keeps two primaries apart.

import PatroniClusterModel
import PatroniSupport

/// Takes in every event about the leader key and gives four answers; no other code computes them:
///
/// - ``claim``: what this member believes about the leader key. The rules decide by it.
/// - ``limitForTasks``: until when a task may make a primary, or keep one.
/// - ``deadline``: when the guards end a PostgreSQL that still writes here, even if the agent can't.
/// - ``alarm``: the same for a guard that can only reset the whole machine. It also guards a primary that no member could
///   replace, and must not go on counting where no write is possible any more (HA-170, HA-293).
///
/// A lease counts from before its request was sent, so it ends before the store's own count does (HA-382).
package struct LeaderLease: Sendable, Hashable {
    package private(set) var claim = Lease.none
    /// What the last race for the leader key was decided by, until the race is over.
    package private(set) var race: RaceBasis?
    /// This member's promise to another leader not to take the key.
    package private(set) var promise: FailsafePromise?
    /// Nil: not set yet. A primary that an earlier agent has left running still ends with that agent's lease.
    package private(set) var deadline: Limit?
    package private(set) var alarm = Limit.unlimited

    /// Grows whenever the claim is given up. An answer to an earlier question is about a key that this member no longer holds.
    private var life = 0
    /// How many releases of the key are under way: until they end the key must not be requested.
    private var releases = 0
    private var questions = 0
    /// The validity that the store granted last.
    private var granted: Duration?

    /// In maintenance mode no other member takes over, and no primary is stopped.
    package var isPaused = false { didSet { follow() } }
    /// A member that has always been alone can't be replaced. Other members may be away for long and come back at any moment, so
    /// the agent keeps this beside the data. Nil: not known yet.
    package private(set) var hasOthers: Bool?
    /// Until the store has answered, a running standby may be an earlier agent's unfinished promotion.
    private var hasSeenStore = false
    /// PostgreSQL accepts writes, or will as soon as the key has made a primary of it.
    private var mayWrite = true
    /// PostgreSQL runs as a standby, and no task is changing that.
    private var isStandby = false
    /// PostgreSQL was stopped and is started as a standby, which can take longer than the lease lasts. Nothing writes here until
    /// a connection shows its role, or another task begins.
    private var comesBackAsStandby = false
    /// PostgreSQL is stopping and has written its last WAL record; it may go on archiving for long.
    private var hasWrittenLast = false
    /// The task that is under way.
    private var task: Job?
    /// PostgreSQL has been told to promote, and is meant to go through with it. The promotion may not be complete yet.
    package private(set) var isPromotionTold = false
    /// Until when all other members have agreed that this primary goes on without the store.
    package private(set) var agreedUntil: Moment?

    package init() {}

    /// How long something may go on.
    package enum Limit: Sendable, Hashable {
        case unlimited
        case until(Moment)

        package var end: Moment? { if case .until(let end) = self { end } else { nil } }
    }

    // MARK: answers

    /// Creating a cluster needs no lease: no other member has its data.
    package var limitForTasks: Limit {
        let isFree =
            switch task {
            case .bootstrap, .bootstrapStandbyLeader: true
            case .promote: isPaused && isPromotionTold
            default: isPaused
            }
        if isFree { return .unlimited }
        return if case .held(let end) = claim { .until(end) } else { .until(Moment(nanoseconds: 0)) }
    }

    /// The deadline that the guards have to be told after a change; nil: nothing new.
    ///
    /// A lease can run out while it doesn't count: in maintenance mode, for a standby, for a member without others. When it
    /// counts again, because the store is back, its end doesn't mean that the primary was replaced, and this agent is there to
    /// renew the key or to stop. So the agent gets one turn before the guards end PostgreSQL.
    package func news(since old: LeaderLease, at now: Moment) -> Limit? {
        guard case .until(let end)? = deadline, end <= now else { return deadline }
        if deadline == old.deadline { return nil }
        return old.deadline == .unlimited && !makesPrimary ? .until(now + Self.oneTurn) : deadline
    }

    /// The longest turn, with every slow step in it.
    static let oneTurn: Duration = .seconds(10)

    /// A task that makes a primary needs a lease that is still valid, and gets no extra turn.
    private var makesPrimary: Bool { task == .promote || task == .start(.primary) }

    package func isValid(at now: Moment) -> Bool { claim.isValid(at: now) }
    /// Some stores promise less than the ttl. Then the key is renewed more often than the loop turns, so that an answer may
    /// be as late as with other stores. Nil: no need.
    package func renewalPause(ttl: Duration) -> Duration? {
        guard case .held = claim, let granted, granted < ttl else { return nil }
        return granted / 3
    }
    package var isReleasing: Bool { releases > 0 }
    /// A request for the leader key is under way: this member may hold the key at any moment.
    package var isAsking: Bool { questions > 0 }

    /// The leader that this member lets go on without the store.
    package func promisedLeader(at now: Moment, me: MemberName) -> MemberName? {
        guard let promise, promise.isValid(at: now), promise.leader != me, !isValid(at: now) else { return nil }
        return promise.leader
    }

    // MARK: the leader key

    /// A question about the leader key, as it was sent.
    package struct Question: Sendable, Hashable {
        package let sent: Moment
        /// This member held a valid lease when it asked.
        package let wasHeld: Bool
        fileprivate let life: Int
    }

    /// Called before every request for the key. Nil: it must not be sent, as the key is being released or was promised.
    package mutating func askForKey(at now: Moment, me: MemberName) -> Question? {
        if isReleasing || promisedLeader(at: now, me: me) != nil { return nil }
        questions += 1
        return question(at: now)
    }

    /// The same for a key that is free. `cluster`: what the votes were counted by, whether the answer comes or not.
    package mutating func race(by cluster: Cluster?, at now: Moment, me: MemberName) -> Question? {
        guard let question = askForKey(at: now, me: me) else { return nil }
        race = RaceBasis(cluster)
        return question
    }

    /// Called before the members are asked whether this primary may go on.
    package func question(at now: Moment) -> Question {
        Question(sent: now, wasHeld: isValid(at: now), life: life)
    }

    /// Called after every answer, and when none came. Nil: the claim was given up meanwhile, so the answer no longer counts.
    ///
    /// The lease never lasts longer than `ttl`, even if the store grants more: the other members count by `ttl` when the store is
    /// silent.
    package mutating func learn(
        _ answer: LeaderKeyAnswer, of question: Question, ttl: Duration
    ) -> LeaderKeyOutcome? {
        questions -= 1
        guard question.life == life else { return nil }
        switch answer {
        case .held(let validity):
            granted = min(validity, ttl)
            claim = .held(until: question.sent + min(validity, ttl))
            (promise, agreedUntil) = (nil, nil)
        case .lostTo:
            claim = .none
            race = nil
        case .unknown:
            // The request may have reached the store all the same, and have shortened the lease if ttl is lower than before.
            let end = question.sent + min(granted ?? ttl, ttl)
            if case .held(let until) = claim { claim = .held(until: min(until, end)) }
        }
        follow()
        return answer.outcome
    }

    /// Ends the claim. Answers that are still to come can't renew it.
    package mutating func giveUp() {
        claim = .none
        life += 1
    }

    /// The key is being released.
    package mutating func release() {
        releases += 1
        giveUp()
    }

    /// The release has ended: the key is gone, or will expire. Without an answer from the store the race stays as it was.
    package mutating func released(_ outcome: WriteOutcome) {
        releases -= 1
        if case .unknown = outcome { return }
        race = nil
    }

    // MARK: without the store

    /// The members' answers to the question whether this primary may go on. Returns the claim that follows.
    package mutating func learn(
        _ answers: FailsafeAnswers, of question: Question, at now: Moment, _ settings: ClusterSettings
    ) -> Lease {
        // The claim was given up meanwhile: the agreement is about a lease that no longer exists.
        guard question.life == life else { return .none }
        claim = answers.prolonged(claim, askedAt: question.sent, answeredAt: now, settings)
        if answers.areUnanimous, case .held(let end) = claim { agreedUntil = end }
        follow()
        return claim
    }

    /// The promise is stored before it is sent.
    package mutating func promise(_ promise: FailsafePromise) { self.promise = promise }

    // MARK: the race

    /// Takes in a view of the store.
    package mutating func look(at cluster: Cluster, me: MemberName) {
        hasSeenStore = true
        race?.look(at: cluster, me: me)
        let areThere =
            cluster.members.contains { $0.name != me }
            || cluster.status.retainedSlots?.contains { $0 != me.slotName } == true
        hasOthers = hasOthers == true || areThere
        follow()
    }

    /// An earlier agent of this member has seen other members.
    package mutating func hasHadOthers() {
        hasOthers = true
        follow()
    }

    package mutating func nobodyHasLed() { race?.nobodyHasLed() }
    package mutating func syncIsOurs() { race?.syncIsOurs() }
    package mutating func tookOver(_ state: SyncState, from old: SyncState) { race?.tookOver(state, from: old) }

    /// A race is over when its winner leads as the cluster wants it to.
    package mutating func leads(at now: Moment) {
        if race?.canEnd == true, isValid(at: now) { race = nil }
    }

    // MARK: what happens beside it

    package mutating func begins(_ task: Job) {
        (self.task, isPromotionTold) = (task, false)
        comesBackAsStandby =
            switch task {
            case .start(.standby), .start(.standbyLeader): true
            default: false
            }
        follow()
    }

    package mutating func promotionIsTold() { isPromotionTold = true }

    /// The rules end the task. A promotion is bound to the lease again, so that it stops its server in maintenance mode too.
    package mutating func taskIsCalledOff() { isPromotionTold = false }

    /// The next look at PostgreSQL shows the task's result; until then PostgreSQL may be a primary.
    package mutating func ends(_ task: Job) {
        if self.task != task { return }
        self.task = nil
        isStandby = false
        follow()
    }

    /// Takes in a look at PostgreSQL. The deadline of a lease that was given up stays until nothing writes here any more: without
    /// a lease no task can change that.
    package mutating func look(at server: ServerStatus, mayWrite: Bool = true, isStopping: Bool = false) {
        // While PostgreSQL is being stopped, an answer may be older than its last WAL record.
        if server == .stopped || server.running != nil && !isStopping { hasWrittenLast = false }
        self.mayWrite = mayWrite
        isStandby = server.running.map { !$0.isPrimary } ?? false
        if server.running != nil { comesBackAsStandby = false }
        if claim != .none { return follow() }
        switch server {
        case .stopped: leaveServerAlone()
        // An earlier agent may have told this standby to promote: its deadline stays until the store shows who leads.
        case .running(let running) where !running.isPrimary && (hasSeenStore || deadline != nil): leaveServerAlone()
        case .running, .starting, .unresponsive: break
        }
    }

    package mutating func hasStoppedWriting() {
        hasWrittenLast = true
        alarm = .unlimited
    }

    /// A server that the agent leaves running on purpose must not be ended by the guards.
    package mutating func leaveServerAlone() { (deadline, alarm) = (.unlimited, .unlimited) }

    private mutating func follow() {
        // Maintenance mode also suspends a deadline that an earlier agent has set.
        if isPaused { (deadline, alarm) = (deadline ?? .unlimited, .unlimited) }
        guard case .held(let end) = claim else { return }
        alarm = isPaused || hasWrittenLast || comesBackAsStandby || !mayWrite ? .unlimited : .until(end)
        // A standby, or a standby cluster's leader, may outlive its lease: it accepts no writes.
        let isHarmless = comesBackAsStandby || isStandby && task != .promote
        deadline = isPaused || hasOthers == false || isHarmless ? .unlimited : .until(end)
    }
}
