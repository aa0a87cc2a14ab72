// Simulates a cluster in virtual time, using the members' real rules.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Runs each member's HA cycle exactly as an agent does, so a forecast always agrees with the rules. The DCS and the
/// servers are simple models, and time jumps from one event to the next.
struct Rehearsal {
    /// The assumed durations of everything outside the rules. Real durations lie between the two cases.
    enum Pace: CaseIterable {
        case quick, slow

        /// How long members take to detect a free leader lock and query the others, including waiting for a dead
        /// member.
        var notice: Duration { self == .quick ? .milliseconds(10) : .seconds(2) }
        /// How late the DCS removes an expired key.
        var delay: Duration { self == .quick ? .zero : .seconds(1) }
        var promotion: Duration { self == .quick ? .milliseconds(100) : .seconds(2) }
        var stop: Duration { self == .quick ? .milliseconds(50) : .seconds(3) }
        /// How long a replica takes to stream from a new leader. A rejected WAL receiver waits five seconds before it
        /// retries.
        var following: Duration { self == .quick ? .milliseconds(50) : .seconds(5) }
        /// The minimum interval between two HA cycles, because each one writes to the DCS.
        var turn: Duration { self == .quick ? .milliseconds(10) : .milliseconds(300) }
    }

    let settings: ClusterSettings
    let pace: Pace
    let beginning = Moment(nanoseconds: 1_000_000_000_000_000)
    /// The member that observes every event first.
    private let first: MemberName?
    private let wallTime: WallTime
    private let failsafe: FailsafeMap
    private var versions: Int64 = 0

    private(set) var now: Moment
    var store: Cluster
    var isStoreThere = true
    var keyEnds: Moment
    var players: [Player]
    /// When the last server stopped being a primary.
    var stoppedWriting: Moment?
    /// Why an operator's request was refused.
    private(set) var refusal: Reason?
    /// The jobs that members started, with their reasons.
    private(set) var deeds: [Deed] = []

    struct Deed: Hashable {
        var member: MemberName
        var job: Job
        var reason: Reason
    }

    /// If `isAhead` is true, the member `first` has received slightly more WAL than the others.
    init(_ live: LiveCluster, _ pace: Pace, first: MemberName? = nil, isAhead: Bool = false) {
        settings = live.settings
        self.pace = pace
        self.first = first
        wallTime = live.wallTime
        failsafe = FailsafeMap(confirmed: live.cluster.failsafe ?? [:])
        now = beginning
        store = live.cluster
        let identifier = live.cluster.initialize.identifier
        players = live.cluster.members.map { [beginning] in Player($0, live.reports[$0.name], identifier, at: beginning)
        }
        keyEnds = beginning + settings.ttl
        for index in players.indices where players[index].name == live.leader {
            players[index].renewLease(for: settings.ttl, at: now, ttl: settings.ttl)
        }
        if let first { advance(first, isAhead) }
        for index in players.indices where players[index].isThere { turn(index) }
        settle(live)
    }

    /// Aligns a streaming replica with the most advanced one, because their LSNs were read at different times.
    private mutating func advance(_ name: MemberName, _ isAhead: Bool) {
        let front = players.filter { !$0.server.isPrimary }.map(\.position).max() ?? .zero
        for index in players.indices where players[index].name == name {
            guard let running = players[index].server.running, running.isStreaming,
                running.position.lag(behind: front) <= settings.maximumLagOnFailover
            else { continue }
            players[index].run(
                asPrimary: false, at: isAhead ? LSN(front.rawValue + 1) : front, on: running.timeline)
        }
    }

    /// Sets up the lease. The leader is about to renew its lock in the quick case, and has just renewed it in the slow
    /// case.
    private mutating func settle(_ live: LiveCluster) {
        let left = pace == .quick ? max(live.shortestLease - settings.loopWait, .seconds(1)) : settings.ttl
        keyEnds = now + left + pace.delay
        let isSealing = live.cluster.reportedSealingObstacle(settings) == nil
        let unanswered = live.cluster.leaderMember?.sealing?.unanswered ?? []
        for index in players.indices {
            players[index].nextTurn = now + settings.loopWait
            if players[index].name == live.leader {
                players[index].renewLease(for: left, at: now, ttl: settings.ttl)
            } else if isSealing, !unanswered.contains(players[index].name), let leader = live.leader {
                players[index].silence.hear(
                    leader, on: list.stamp, at: pace == .quick ? now - Heartbeat.period : now, settings)
            }
        }
    }

    var list: TakeoverList { store.takeoverList(settings) }

    subscript(name: MemberName?) -> Player? { players.first { $0.name == name } }

    /// The primary, if its commits succeed.
    var writer: MemberName? { primary.flatMap { self[$0]?.commitsFrom.map { $0 <= now } == true ? $0 : nil } }

    /// The leader, if its PostgreSQL is a primary or the cluster is a standby cluster.
    var primary: MemberName? {
        players.first { player in
            player.isThere && store.leader?.name == player.name
                && (player.server.isPrimary || settings.isStandbyCluster)
                && player.lease.isValid(at: now)
        }?.name
    }

    // MARK: Virtual time

    /// Runs until `isDone` is true and returns the elapsed time. Returns nil if that does not happen within `limit`.
    mutating func run(for limit: Duration, until isDone: (Rehearsal) -> Bool) -> Duration? {
        let began = now
        var steps = 0
        while !isDone(self) {
            steps += 1
            guard steps < 20_000, let next = nextEvent, next < began + limit else { return nil }
            now = max(next, now + .milliseconds(1))
            step()
        }
        return now - began
    }

    private var nextEvent: Moment? {
        var moments = players.filter { $0.link != .dead }.flatMap { player in
            [player.nextTurn, player.jobEnds, player.commitsFrom.flatMap { $0 > now ? $0 : nil }]
                + (player.lease.claim == .none && player.missed == nil
                    ? [player.silence.nextQuestion, player.silence.nextChange].filter { $0.map { $0 > now } ?? false }
                    : [])
        }
        if !store.isUnlocked, isStoreThere { moments.append(keyEnds) }
        return moments.compactMap { $0 }.min()
    }

    private mutating func step() {
        if !store.isUnlocked, isStoreThere, now >= keyEnds { free() }
        for index in players.indices where players[index].link != .dead {
            endJob(index)
            listen(index)
            if players[index].nextTurn <= now { turn(index) }
        }
    }

    /// Removes the leader lock and schedules an early HA cycle on all connected members.
    mutating func free(after notice: Duration? = nil) {
        store.leader = nil
        wake(after: notice ?? pace.notice)
    }

    mutating func wake(after notice: Duration) {
        for index in players.indices where players[index].isThere {
            let own = players[index].name == first ? Duration.zero : .milliseconds(400)
            // This replaces the regular HA cycle, in which another member might run before `first`.
            players[index].nextTurn = now + notice + own
        }
    }

    /// Updates whether the member can still reach the leader, for sealed failover.
    private mutating func listen(_ index: Int) {
        guard let leader = players[index].silence.leader, players[index].lease.claim == .none else { return }
        let isHeard = players[index].isThere && self[leader]?.isThere == true
        if isHeard { return players[index].silence.hear(leader, on: list.stamp, at: now, settings) }
        if let due = players[index].silence.nextQuestion, now >= due {
            players[index].silence.learn(isServerAlive: false, at: now)
        }
        let missed = players[index].silence.missed(at: now)
        // Among equal successors the fastest one wins. With `/sync`, the rules choose.
        let isSlower = list.key == .successors && players[index].name != first
        if missed != players[index].missed { players[index].nextTurn = now + (isSlower ? .seconds(1) : .zero) }
        players[index].missed = missed
    }

    // MARK: HA cycles

    func observation(_ index: Int) -> Observation {
        let player = players[index]
        let seesStore = isStoreThere && player.isThere
        var observation = Observation(
            now: now, wallTime: wallTime + (now - beginning), me: player.name, tags: player.tags, settings: settings,
            store: seesStore ? .cluster(store) : .silent(Self.silence),
            lastClusterWithLeader: player.lastClusterWithLeader, directory: player.directory, server: player.server,
            job: player.job, lease: player.lease.claim, mayBootstrap: false)
        observation.watchdogProblem = player.watchdogProblem
        observation.failsafe = FailsafeView(
            circle: failsafe.circle(of: player.name), promise: player.lease.promise,
            lastLeader: player.lastClusterWithLeader?.leader.map { .init(name: $0.name, at: beginning) })
        observation.sealing.missed = player.silence.missed(at: now)
        observation.sealing.isMissedByAll = player.silence.isMissedByAll(at: now)
        observation.sealing.maySeal = player.silence.maySeal(on: list, at: now)
        observation.sealing.seal = player.seal
        observation.sealing.isSealed = player.seal != nil
        return observation
    }

    static let silence = StoreFailure(.unreachable, "it is away in this rehearsal")

    private mutating func turn(_ index: Int) {
        if isStoreThere, players[index].isThere, !store.isUnlocked { players[index].lastClusterWithLeader = store }
        var turn = Turn(observation(index), players[index].memory)
        var again: Duration?
        deciding: while true {
            let verdict = turn.next()
            players[index].memory = turn.memory
            switch verdict.decision {
            case .ask(let question): turn.learn(answer(question, index))
            case .act(let action, let reason):
                if action == .clearFailoverRequest, reason != .requestFulfilled { refusal = reason }
                if case .begin(let job) = action {
                    deeds.append(Deed(member: players[index].name, job: job, reason: reason))
                }
                turn.learn(perform(action, index))
            case .settled(let reason, let pause):
                note(reason, turn, index)
                again = pause
                break deciding
            case .halt(let reason), .withdraw(let reason):
                note(reason, turn, index)
                players[index].link = .dead
                break deciding
            }
        }
        players[index].memory = turn.memory
        publish(index)
        players[index].nextTurn = now + max(pace.turn, min(again ?? settings.loopWait, settings.loopWait))
    }

    private mutating func note(_ reason: Reason, _ turn: Turn, _ index: Int) {
        players[index].reason = reason
        let situation = Situation(turn.observation, turn.memory, turn.facts)
        if situation.isUnlocked { players[index].obstacle = reason.obstacle(situation) }
    }

    private mutating func publish(_ index: Int) {
        guard isStoreThere, players[index].isThere else { return }
        let player = players[index]
        let version = player.seal.flatMap { $0.binds(store) ? $0.version : nil }
        for place in store.members.indices where store.members[place].name == player.name {
            if store.members[place].sealing != nil {
                store.members[place].sealing = SealingNotice(missed: player.silence.missed(at: now), sealed: version)
            }
            store.members[place].role = player.server.isPrimary ? .primary : .replica
            store.members[place].timeline = player.server.running?.timeline ?? store.members[place].timeline
            store.members[place].position = player.server.running?.position ?? store.members[place].position
        }
    }

    mutating func newVersion() -> KeyVersion {
        versions += 1
        return KeyVersion("rehearsed \(versions)")
    }
}
