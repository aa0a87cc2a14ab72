// Simulates a cluster in virtual time, using the members' real rules.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Runs each member's HA cycle exactly as an agent does, so a forecast always agrees with the rules. The DCS and the
/// servers are simple models, and time jumps from one event to the next.
struct WhatIfSimulation {
    /// Selects best-case or worst-case durations for simulated operations such as a promotion or a shutdown. Real
    /// durations lie between the two.
    enum Timing: CaseIterable {
        case bestCase, worstCase

        /// How long members take to detect a free leader lock and query the others, including waiting for a dead
        /// member.
        var freeLockDetectionTime: Duration { self == .bestCase ? .milliseconds(10) : .seconds(2) }
        /// How late the DCS removes an expired key.
        var keyExpiryDelay: Duration { self == .bestCase ? .zero : .seconds(1) }
        var promotionTime: Duration { self == .bestCase ? .milliseconds(100) : .seconds(2) }
        var stopTime: Duration { self == .bestCase ? .milliseconds(50) : .seconds(3) }
        /// How long a replica takes to stream from a new leader. A rejected WAL receiver waits five seconds before it
        /// retries.
        var reconnectionTime: Duration { self == .bestCase ? .milliseconds(50) : .seconds(5) }
        /// The minimum interval between two HA cycles, because each one writes to the DCS.
        var minimumCycleInterval: Duration { self == .bestCase ? .milliseconds(10) : .milliseconds(300) }
    }

    let settings: ClusterSettings
    let timing: Timing
    let startTime = Moment(nanoseconds: 1_000_000_000_000_000)
    /// The member that is given a head start on every event, so that it wins ties in the leader race.
    private let fastestMember: MemberName?
    private let wallTime: WallTime
    private let failsafeMap: FailsafeMap
    private var lastKeyVersion: Int64 = 0

    private(set) var now: Moment
    var dcs: Cluster
    var isDCSAvailable = true
    var lockExpiry: Moment
    var members: [WhatIfMember]
    /// When a primary most recently stopped accepting writes because of a demotion.
    var writesStoppedAt: Moment?
    /// Why an operator's request was refused.
    private(set) var requestRefusalReason: Reason?
    /// The jobs that members started, with their reasons.
    private(set) var startedJobs: [StartedJob] = []

    struct StartedJob: Hashable {
        var member: MemberName
        var job: Job
        var reason: Reason
    }

    /// Starts a simulation from the live cluster state. If `isAhead` is true, `fastestMember` has received slightly
    /// more WAL than the other replicas.
    init(_ live: LiveCluster, _ timing: Timing, fastestMember: MemberName? = nil, isAhead: Bool = false) {
        settings = live.settings
        self.timing = timing
        self.fastestMember = fastestMember
        wallTime = live.wallTime
        failsafeMap = FailsafeMap(confirmedMembers: live.cluster.failsafe ?? [:])
        now = startTime
        dcs = live.cluster
        let identifier = live.cluster.initialize.systemIdentifier
        members = live.cluster.members.map { [startTime] in
            WhatIfMember($0, live.reports[$0.name], identifier, at: startTime)
        }
        lockExpiry = startTime + settings.ttl
        for index in members.indices where members[index].name == live.leader {
            members[index].renewLease(for: settings.ttl, at: now, ttl: settings.ttl)
        }
        if let fastestMember { alignWithMostAdvancedReplica(fastestMember, isAhead: isAhead) }
        for index in members.indices where members[index].isConnected { runCycle(index) }
        initializeLease(live)
    }

    /// Raises a streaming replica's LSN to that of the most advanced replica. This removes small differences that exist
    /// only because the LSNs were read at different times.
    private mutating func alignWithMostAdvancedReplica(_ name: MemberName, isAhead: Bool) {
        let front = members.filter { !$0.server.isPrimary }.map(\.position).max() ?? .zero
        for index in members.indices where members[index].name == name {
            guard let running = members[index].server.running, running.isStreaming,
                running.position.lag(behind: front) <= settings.maximumLagOnFailover
            else { continue }
            members[index].setServerRunning(
                asPrimary: false, at: isAhead ? LSN(front.rawValue + 1) : front, on: running.timeline)
        }
    }

    /// Sets the leader's initial lease. In the best case the lock is about to be renewed, so it expires soonest after a
    /// failure. In the worst case it has just been renewed.
    private mutating func initializeLease(_ live: LiveCluster) {
        let left =
            timing == .bestCase ? max(live.minimumLeaderLockLifetime - settings.loopWait, .seconds(1)) : settings.ttl
        lockExpiry = now + left + timing.keyExpiryDelay
        let isSealing = [nil, .noQualifiedSuccessor].contains(live.cluster.sealedFailoverObstacleForReports(settings))
        let unanswered = live.cluster.leaderMember?.sealedFailoverStatus?.unresponsiveMembers ?? []
        for index in members.indices {
            members[index].nextCycleTime = now + settings.loopWait
            if members[index].name == live.leader {
                members[index].renewLease(for: left, at: now, ttl: settings.ttl)
            } else if isSealing, !unanswered.contains(members[index].name), let leader = live.leader {
                members[index].leaderMonitor.recordHeartbeat(
                    from: leader, takeoverListVersion: takeoverList.versionQualifiedByKey,
                    at: timing == .bestCase ? now - Heartbeat.period : now, settings)
            }
        }
    }

    var takeoverList: TakeoverList { dcs.takeoverList(settings) }

    subscript(name: MemberName?) -> WhatIfMember? { members.first { $0.name == name } }

    /// The primary, if its commits succeed.
    var writablePrimary: MemberName? {
        primary.flatMap { self[$0]?.commitsSucceedFrom.map { $0 <= now } == true ? $0 : nil }
    }

    /// The leader, if its PostgreSQL is a primary or the cluster is a standby cluster.
    var primary: MemberName? {
        members.first { player in
            player.isConnected && dcs.leader?.name == player.name
                && (player.server.isPrimary || settings.isStandbyCluster)
                && player.lease.isValid(at: now)
        }?.name
    }

    // MARK: Virtual time

    /// Runs until `isDone` returns true and returns the elapsed time. Returns nil if that does not happen within
    /// `limit`.
    mutating func run(for limit: Duration, until isDone: (WhatIfSimulation) -> Bool) -> Duration? {
        let began = now
        var steps = 0
        while !isDone(self) {
            steps += 1
            guard steps < 20_000, let next = nextEvent, next < began + limit else { return nil }
            now = max(next, now + .milliseconds(1))
            processDueEvents()
        }
        return now - began
    }

    private var nextEvent: Moment? {
        var moments = members.filter { $0.connectivity != .dead }.flatMap { player in
            [player.nextCycleTime, player.jobEndTime, player.commitsSucceedFrom.flatMap { $0 > now ? $0 : nil }]
                + (player.lease.currentLease == .none && player.unreachableLeader == nil
                    ? [player.leaderMonitor.nextPostgresProbeAt, player.leaderMonitor.nextReachabilityChange].filter {
                        $0.map { $0 > now } ?? false
                    }
                    : [])
        }
        if !dcs.isLeaderLockFree, isDCSAvailable { moments.append(lockExpiry) }
        return moments.compactMap { $0 }.min()
    }

    private mutating func processDueEvents() {
        if !dcs.isLeaderLockFree, isDCSAvailable, now >= lockExpiry { removeLeaderLock() }
        for index in members.indices where members[index].connectivity != .dead {
            finishJobIfDue(index)
            checkLeaderHeartbeat(index)
            if members[index].nextCycleTime <= now { runCycle(index) }
        }
    }

    /// Removes the leader lock and schedules an early HA cycle on all connected members.
    mutating func removeLeaderLock(after notice: Duration? = nil) {
        dcs.leader = nil
        scheduleEarlyCycles(after: notice ?? timing.freeLockDetectionTime)
    }

    mutating func scheduleEarlyCycles(after notice: Duration) {
        for index in members.indices where members[index].isConnected {
            let own = members[index].name == fastestMember ? Duration.zero : .milliseconds(400)
            // Overwrite the regular cycle time even if it is earlier, so that `fastestMember` always reacts first.
            members[index].nextCycleTime = now + notice + own
        }
    }

    /// Updates whether the member can still reach the leader, for sealed failover.
    private mutating func checkLeaderHeartbeat(_ index: Int) {
        guard let leader = members[index].leaderMonitor.leader, members[index].lease.currentLease == .none else {
            return
        }
        let isHeard = members[index].isConnected && self[leader]?.isConnected == true
        if isHeard {
            return members[index].leaderMonitor.recordHeartbeat(
                from: leader, takeoverListVersion: takeoverList.versionQualifiedByKey, at: now, settings)
        }
        if let due = members[index].leaderMonitor.nextPostgresProbeAt, now >= due {
            members[index].leaderMonitor.recordProbe(isServerAlive: false, at: now)
        }
        let missed = members[index].leaderMonitor.unreachableLeader(at: now)
        // Delay all replicas except `fastestMember`, because with a successor list the first of several equal replicas
        // takes over. In synchronous mode, the decision rules choose the replica instead.
        let isSlower = takeoverList.key == .successors && members[index].name != fastestMember
        if missed != members[index].unreachableLeader {
            members[index].nextCycleTime = now + (isSlower ? .seconds(1) : .zero)
        }
        members[index].unreachableLeader = missed
    }

    // MARK: HA cycles

    func observation(_ index: Int) -> Observation {
        let player = members[index]
        let seesDCS = isDCSAvailable && player.isConnected
        var observation = Observation(
            now: now, wallTime: wallTime + (now - startTime), me: player.name, tags: player.tags, settings: settings,
            dcs: seesDCS ? .cluster(dcs) : .unreachable(Self.outageError),
            lastClusterWithLeader: player.lastClusterWithLeader, dataDirectory: player.directory, server: player.server,
            job: player.job, lease: player.lease.currentLease, mayBootstrap: false)
        if case .held(let end) = player.lease.currentLease { observation.leaseExtendedAt = end - settings.ttl }
        observation.site = player.site
        observation.watchdogProblem = player.watchdogProblem
        observation.failsafe = FailsafeView(
            peersThatMustConsent: failsafeMap.peersThatMustConsent(for: player.name),
            promise: player.lease.failsafePromise,
            lastLeader: player.lastClusterWithLeader?.leader.map { .init(name: $0.name, at: startTime) })
        observation.sealedFailover.unreachableLeader = player.leaderMonitor.unreachableLeader(at: now)
        observation.sealedFailover.haveAllStandbysHadTimeToDetectFailure = player.leaderMonitor
            .haveAllStandbysHadTimeToDetectFailure(at: now)
        observation.sealedFailover.maySeal = player.leaderMonitor.maySeal(on: takeoverList, at: now)
        observation.sealedFailover.seal = player.seal
        observation.sealedFailover.isSealed = player.seal != nil
        return observation
    }

    static let outageError = DCSError(.unreachable, "simulated DCS outage")

    private mutating func runCycle(_ index: Int) {
        if isDCSAvailable, members[index].isConnected, !dcs.isLeaderLockFree {
            members[index].lastClusterWithLeader = dcs
        }
        var cycle = DecisionCycle(observation(index), members[index].ruleState)
        var again: Duration?
        deciding: while true {
            let verdict = cycle.nextVerdict()
            members[index].ruleState = cycle.ruleState
            switch verdict.decision {
            case .fetch(let request): cycle.record(performQuery(request, index))
            case .act(let action, let reason):
                if action == .clearFailoverRequest, reason != .failoverRequestFulfilled {
                    requestRefusalReason = reason
                }
                if case .startJob(let job) = action {
                    startedJobs.append(StartedJob(member: members[index].name, job: job, reason: reason))
                }
                cycle.record(perform(action, index))
            case .endCycle(let reason, let pause):
                recordReason(reason, cycle, index)
                again = pause
                break deciding
            case .exitAgent(let reason), .exitLeavingPostgresUntouched(let reason):
                recordReason(reason, cycle, index)
                members[index].connectivity = .dead
                break deciding
            }
        }
        members[index].ruleState = cycle.ruleState
        publishMemberKey(index)
        members[index].nextCycleTime =
            now + max(timing.minimumCycleInterval, min(again ?? settings.loopWait, settings.loopWait))
    }

    private mutating func recordReason(_ reason: Reason, _ cycle: DecisionCycle, _ index: Int) {
        members[index].lastCycleReason = reason
        let situation = Situation(cycle.observation, cycle.ruleState, cycle.facts)
        if situation.isLeaderLockFree { members[index].promotionObstacle = reason.promotionObstacle(in: situation) }
    }

    private mutating func publishMemberKey(_ index: Int) {
        guard isDCSAvailable, members[index].isConnected else { return }
        let player = members[index]
        let version = player.seal.flatMap { $0.applies(to: dcs) ? $0.takeoverListVersion : nil }
        for place in dcs.members.indices where dcs.members[place].name == player.name {
            if dcs.members[place].sealedFailoverStatus != nil {
                dcs.members[place].sealedFailoverStatus = SealedFailoverStatus(
                    unreachableLeader: player.leaderMonitor.unreachableLeader(at: now),
                    sealedTakeoverListVersion: version)
                dcs.members[place].sealedFailoverStatus?.hasWatchdogFailed = player.watchdogProblem != nil
            }
            dcs.members[place].role = player.server.isPrimary ? .primary : .replica
            dcs.members[place].timeline = player.server.running?.timeline ?? dcs.members[place].timeline
            dcs.members[place].position = player.server.running?.position ?? dcs.members[place].position
        }
    }

    mutating func nextKeyVersion() -> KeyVersion {
        lastKeyVersion += 1
        return KeyVersion("rehearsed \(lastKeyVersion)")
    }
}
