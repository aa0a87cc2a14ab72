// Heartbeats between the leader and its standbys. They run independently of the HA cycle, which the DCS or PostgreSQL can delay.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// On the leader, sends heartbeats, collects the standbys' promises, and suspends PostgreSQL before a standby can take over. On a
/// standby, responds to heartbeats and monitors the leader.
///
/// The service also maintains the key `successors`, because the responses determine its content, and each new version of it
/// requires a new round of heartbeats.
final class HeartbeatService {
    private var isRunning = false
    private var nextHeartbeat = Moment(nanoseconds: 0)
    /// Whether any member was acknowledging heartbeats at the last check.
    private var wasAcknowledged = true
    private var isRewritingSync = false
    private var isWritingSuccessors = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let memory: DecisionMemory
    private let lease: LeaseStatus
    private let takeoverLists: TakeoverLists
    private let leaderMonitor: LeaderMonitor
    private let seals: SealKeeper
    private let suspension: SuspensionController
    private let fencing: FencingController
    private let heartbeatFailures: HeartbeatFailures
    private let syncPlanner: SyncPlanner
    private let board: StatusBoard
    private let wakeUp: WakeUpSignal
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, memory: DecisionMemory, lease: LeaseStatus,
        takeoverLists: TakeoverLists, leaderMonitor: LeaderMonitor, seals: SealKeeper, suspension: SuspensionController,
        fencing: FencingController, heartbeatFailures: HeartbeatFailures, syncPlanner: SyncPlanner, board: StatusBoard,
        wakeUp: WakeUpSignal, dcs: any DCSClient, peers: any PeerClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.memory = memory
        self.lease = lease
        self.takeoverLists = takeoverLists
        self.leaderMonitor = leaderMonitor
        self.seals = seals
        self.suspension = suspension
        self.fencing = fencing
        self.heartbeatFailures = heartbeatFailures
        self.syncPlanner = syncPlanner
        self.board = board
        self.wakeUp = wakeUp
        self.dcs = dcs
        self.peers = peers
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.name }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    private var allowances: WriteAllowances { takeoverLists.allowances }

    /// A leader continues until the DCS has accepted a list on which no standby can seal, even if the settings have changed. A
    /// standby might have older settings, or might have taken over already.
    private var isNeeded: Bool {
        if lease.allowsWrites {
            return takeoverLists.allowsSealing || allowances.isEarlyTakeoverPossible || suspension.isActive
        }
        return takeoverLists.isSealedFailoverActive && leaderMonitor.leader != nil
    }

    /// Starts the background task if there are heartbeats to send or to monitor. The task ends when there are none.
    func startIfNeeded(isolation: isolated any Actor = #isolation) {
        guard !isRunning, isNeeded else { return }
        isRunning = true
        Task {
            _ = isolation
            while isNeeded {
                let next = lease.allowsWrites ? await runLeaderStep() : runStandbyStep()
                await time.sleep(until: next)
            }
            fencing.cancelScheduledSuspension()
            takeoverLists.recordHeartbeatsStopped()
            heartbeatFailures.removeAll()
            // A leader that has deliberately stopped its heartbeats must not count as unresponsive when it resumes them.
            leaderMonitor.reset()
            isRunning = false
        }
    }

    // MARK: On the leader

    /// Returns the time of the next step.
    private func runLeaderStep(isolation: isolated any Actor = #isolation) async -> Moment {
        // The previous leader was unresponsive when this member took over, but it might have recovered.
        leaderMonitor.reset()
        if now >= nextHeartbeat { await sendHeartbeats() } else { await enforcePromises() }
        // If no member acknowledges the heartbeats any more, the leader might have to step down.
        let isAcknowledged = allowances.isReachable(at: now)
        if wasAcknowledged, !isAcknowledged { wakeUp.wake(.heartbeat) }
        wasAcknowledged = isAcknowledged
        let deadlines = [allowances.nextStep(after: now, me), allowances.reachableUntil]
        return deadlines.compactMap { $0 }.filter { $0 > now }.reduce(nextHeartbeat, min)
    }

    private func sendHeartbeats(isolation: isolated any Actor = #isolation) async {
        nextHeartbeat = now + Heartbeat.period
        let version = takeoverLists.exposeVersion()
        // The fencer must have its deadline before a standby can rely on this heartbeat.
        await enforcePromises()
        let (members, sent) = (cluster.lastKnown?.members ?? [], now)
        heartbeatFailures.retain(members)
        for member in members where member.name != me {
            // A slow member must not delay the promises of the others.
            Task { await sendHeartbeat(to: member, version: version, at: sent, isolation: isolation) }
        }
    }

    private func sendHeartbeat(
        to member: Member, version: KeyVersion?, at sent: Moment, isolation: isolated any Actor = #isolation
    ) async {
        let response = await peers.sendHeartbeat(of: me, on: version, to: member, by: sent + Heartbeat.promiseDuration)
        report(response, from: member.name)
        switch response {
        case .promised(let duration):
            takeoverLists.recordPromise(by: member.name, for: duration, sentAt: sent)
            updateSuccessors()
        case .sealed:
            await handleRefusal(by: member.name, sentAt: sent)
            rewriteSyncKey()
            updateSuccessors(force: true)
        case .refused: return await handleRefusal(by: member.name, sentAt: sent)
        case .failed, nil: return
        }
        if suspension.requiredSince != nil { await enforcePromises() }
    }

    /// The clock of a paused virtual machine does not advance, so a refusal can be the first sign that time has passed.
    private func handleRefusal(by name: MemberName, sentAt sent: Moment, isolation: isolated any Actor = #isolation)
        async
    {
        guard lease.allowsWrites, takeoverLists.recordRefusal(by: name, sentAt: sent) else { return }
        wakeUp.wake(.heartbeat)
        await enforcePromises()
        log.warning("member \"\(name)\" refused a heartbeat: checking whether another member has taken over")
    }

    private func report(_ response: HeartbeatResponse?, from name: MemberName) {
        let reason: String
        switch response {
        case .promised:
            if heartbeatFailures.recordSuccess(of: name) { log.info("member \"\(name)\" accepts heartbeats again") }
            return
        case .sealed: return
        case .refused: reason = "refused, the member does not recognize this leader"
        case .failed(let text): reason = text
        case nil: reason = "no response"
        }
        guard lease.allowsWrites, heartbeatFailures.recordFailure(of: name, at: now) else { return }
        board.publish()
        log.warning(
            "could not send heartbeats to member \"\(name)\": \(reason). The member cannot take part in sealed failover. HINT: If it is running, check its restapi.allowlist, restapi.authentication and TLS settings."
        )
    }

    /// Lets PostgreSQL accept writes only while no standby can have taken over. If the promises are about to expire, the lists are
    /// rewritten, which prevents a takeover on their old versions.
    private func enforcePromises(isolation: isolated any Actor = #isolation) async {
        guard lease.allowsWrites else { return }
        let allowances = allowances
        fencing.scheduleSuspension()
        let isSyncInUse = takeoverLists.allowsSealing && settings.takeoverKey == .sync
        if allowances.sync.step(at: now, me) != .allowWrites || allowances.sync.isEarlyTakeoverPossible && !isSyncInUse
        {
            rewriteSyncKey()
        }
        updateSuccessors(force: allowances.successors.step(at: now, me) != .allowWrites)
        if allowances.mustSuspend(at: now, me) { await suspension.suspend() } else { await suspension.resume() }
        await suspension.verify()
    }

    // MARK: The takeover lists

    /// Must be called after every attempt to write `/sync` or `successors`. The standbys cannot take over from a failed leader
    /// until a heartbeat has carried the new version.
    func listWasWritten(_ list: TakeoverList, _ outcome: WriteOutcome, isolation: isolated any Actor = #isolation) async
    {
        takeoverLists.recordWrite(list, outcome)
        if list.key == .successors { fencing.refreshDeadlines(isSuspended: suspension.isInEffect) }
        if suspension.requiredSince != nil { await enforcePromises() }
        if outcome.isWritten, isRunning, lease.allowsWrites, takeoverLists.allowsSealing { await sendHeartbeats() }
    }

    /// Writes the key `successors` in the background if it is out of date. With `force`, an unchanged list is written too. Its new
    /// version releases the standbys that have sealed, and makes a takeover on the old version fail.
    func updateSuccessors(force: Bool = false, isolation: isolated any Actor = #isolation) {
        let allowance = allowances.successors
        let list = allowance.list
        guard list.leader != nil || settings.takeoverKey == .successors, lease.allowsWrites else { return }
        fencing.refreshDeadlines(isSuspended: suspension.isInEffect)
        // If the list has changed its owner or was deleted since a heartbeat carried it, a successor might have taken over.
        let isUnclaimed =
            lease.isValid && !allowance.isEarlyTakeoverPossible && cluster.lastKnown?.successor(of: me, in: list) == nil
        let desired = takeoverLists.desiredSuccessors
        guard list.isLed(by: me) || isUnclaimed, force || desired != list.with(nil), !isWritingSuccessors else {
            return
        }
        isWritingSuccessors = true
        Task {
            let outcome = await takeoverLists.writeSuccessors(
                desired, replacing: list, by: now + list.silenceTimeout / 2)
            isWritingSuccessors = false
            if outcome == .conflict { wakeUp.wake(.dcs) }
            await listWasWritten(desired, outcome, isolation: isolation)
        }
    }

    /// Writes `/sync` unchanged in the background. Its new version releases the standbys that have sealed, and makes a takeover on
    /// the old version fail.
    private func rewriteSyncKey(isolation: isolated any Actor = #isolation) {
        let list = allowances.sync.list
        let sync = SyncState(leader: list.leader, quorum: list.quorum, standbys: list.standbys, version: list.version)
        guard list.isLed(by: me), sync.version != nil, !isRewritingSync else { return }
        isRewritingSync = true
        let sent = now
        Task {
            let state = sync.unversioned
            let outcome = await dcs.writeSync(state, ifVersion: sync.version, by: sent + Heartbeat.promiseDuration / 2)
            isRewritingSync = false
            syncPlanner.recordWrite(outcome)
            switch outcome {
            case .written(let version):
                if cluster.current?.sync == sync, let version { cluster.recordWrite(state, version: version) }
            case .conflict: wakeUp.wake(.synchronous)
            case .unknown(let failure): log.debug("/sync could not be written anew: \(failure)")
            }
            await listWasWritten(TakeoverList(state), outcome, isolation: isolation)
        }
    }

    // MARK: On a standby

    /// The leader whose heartbeats this member is receiving. On the leader, it is this member.
    var responsiveLeader: MemberName? { lease.isValid ? me : leaderMonitor.responsiveLeader }

    /// Responds to a heartbeat. A promise is recorded before it is returned.
    func handleHeartbeat(from leader: MemberName, version: KeyVersion?, isolation: isolated any Actor = #isolation)
        -> HeartbeatResponse
    {
        guard leader != me else { return .refused }
        let rejection =
            if let state = cluster.lastKnown { rejection(of: leader, in: state) } else {
                rejectionWithoutDCS(of: leader, version: version)
            }
        if let rejection { return rejection }
        leaderMonitor.recordHeartbeat(from: leader, version: version)
        startIfNeeded()
        return .promised(settings.heartbeatPromiseDuration)
    }

    private func rejection(of leader: MemberName, in state: Cluster) -> HeartbeatResponse? {
        // In failsafe mode a leader outlives its lock.
        guard (state.leader?.name ?? lease.failsafeLeader) == leader else { return .refused }
        // If the list and the leader lock name different leaders, the list takes precedence.
        if let other = state.takeoverList(settings).leader, !other.matches(leader) { return .refused }
        if let seal = seals.current, seal.leader == leader, seal.applies(to: state) { return .sealed }
        return nil
    }

    /// An agent that started during a DCS outage accepts the leader that it has accepted in failsafe mode, unless the seal on
    /// disk might still apply. The role is assigned only after that seal has been read.
    private func rejectionWithoutDCS(of leader: MemberName, version: KeyVersion?) -> HeartbeatResponse? {
        let unknown = HeartbeatResponse.failed("the member has not read the DCS yet")
        guard memory.role == .replica, lease.failsafeLeader == leader else { return unknown }
        guard let seal = seals.current else { return nil }
        guard seal.leader == leader, let version else { return unknown }
        return seal.version == version ? .sealed : nil
    }

    /// Returns the time of the next step.
    private func runStandbyStep(isolation: isolated any Actor = #isolation) -> Moment {
        takeoverLists.recordHeartbeatsStopped()
        heartbeatFailures.removeAll()
        suspension.clearAfterDemotion()
        fencing.cancelScheduledSuspension()
        return leaderMonitor.check()
    }
}
