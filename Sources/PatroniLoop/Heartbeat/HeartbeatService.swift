// Heartbeats between the leader and its standbys. They run independently of the HA cycle, which the DCS or PostgreSQL can delay.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// On the leader, sends heartbeats, collects the standbys' promises not to take over, and suspends PostgreSQL before
/// those promises expire. On a standby, responds to heartbeats and monitors the leader.
///
/// The service also maintains the DCS key `successors`, which lists the standbys that can take over. The heartbeat
/// responses determine the content of that key, and each new version of the key requires a new round of heartbeats.
final class HeartbeatService {
    private var isRunning = false
    private var nextHeartbeatAt = Moment(nanoseconds: 0)
    /// Whether any member was acknowledging heartbeats at the last check.
    private var wasAcknowledged = true
    private var isRewritingSyncKey = false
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

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    private var allowances: CombinedWriteDeadlines { takeoverLists.allowances }

    /// Whether heartbeats must be sent or monitored. Even if the settings have turned sealed failover off, a leader
    /// continues to send them until the DCS has accepted a takeover list that lets no standby take over. A standby
    /// might still have the older settings, or might have taken over already.
    private var areHeartbeatsNeeded: Bool {
        if lease.allowsWrites {
            return takeoverLists.allowsSealing || allowances.isEarlyTakeoverPossible
                || suspension.isSuspensionRequiredOrInEffect
        }
        return takeoverLists.isSealedFailoverActive && leaderMonitor.lastHeartbeatSender != nil
    }

    /// Starts the background task if there are heartbeats to send or to monitor. The task ends when there are none.
    func startIfNeeded(isolation: isolated any Actor = #isolation) {
        guard !isRunning, areHeartbeatsNeeded else { return }
        isRunning = true
        Task {
            _ = isolation
            while areHeartbeatsNeeded {
                let next = lease.allowsWrites ? await runLeaderStep() : runStandbyStep()
                await time.sleep(until: next)
            }
            fencing.clearFencerSuspensionDeadline()
            takeoverLists.recordHeartbeatsStopped()
            heartbeatFailures.removeAll()
            // A leader that has deliberately stopped its heartbeats must not count as unresponsive when it resumes them.
            leaderMonitor.reset()
            isRunning = false
        }
    }

    // MARK: On the leader

    /// Sends the heartbeats if they are due, and suspends or resumes PostgreSQL as required. Returns the time at which
    /// to run again.
    private func runLeaderStep(isolation: isolated any Actor = #isolation) async -> Moment {
        // Forget the previous leader. It was unresponsive when this member took over, but it might have recovered
        // since.
        leaderMonitor.reset()
        if now >= nextHeartbeatAt { await sendHeartbeats() } else { await suspendOrResumeAsPromisesRequire() }
        // If no member acknowledges the heartbeats any more, the leader might have to step down.
        let isAcknowledged = allowances.isInContactWithAnyMember(at: now)
        if wasAcknowledged, !isAcknowledged { wakeUp.wake(.heartbeatStatusChanged) }
        wasAcknowledged = isAcknowledged
        let deadlines = [allowances.nextStepChangeTime(after: now, me: me), allowances.inContactWithAnyMemberUntil]
        return deadlines.compactMap { $0 }.filter { $0 > now }.reduce(nextHeartbeatAt, min)
    }

    private func sendHeartbeats(isolation: isolated any Actor = #isolation) async {
        nextHeartbeatAt = now + Heartbeat.period
        let version = takeoverLists.beginHeartbeatRound()
        // The fencer must have its deadline before a standby can rely on this heartbeat.
        await suspendOrResumeAsPromisesRequire()
        let (members, sent) = (cluster.lastKnown?.members ?? [], now)
        heartbeatFailures.removeMembers(notIn: members)
        for member in members where member.name != me {
            // A slow member must not delay the promises of the others.
            Task { await sendHeartbeat(to: member, version: version, at: sent, isolation: isolation) }
        }
    }

    private func sendHeartbeat(
        to member: Member, version: KeyVersion?, at sent: Moment, isolation: isolated any Actor = #isolation
    ) async {
        let response = await peers.sendHeartbeat(
            of: me, on: version, to: member, by: sent + Heartbeat.noTakeoverPromiseDuration)
        trackAndLogResponse(response, from: member.name)
        switch response {
        case .promisedNoTakeover(let duration):
            takeoverLists.recordPromise(by: member.name, for: duration, sentAt: sent)
            updateSuccessors()
        case .sealed:
            await handleRefusal(by: member.name, sentAt: sent)
            rewriteSyncKey()
            updateSuccessors(force: true)
        case .refusedBecauseOfOtherLeader: return await handleRefusal(by: member.name, sentAt: sent)
        case .failed, nil: return
        }
        if suspension.requiredSince != nil { await suspendOrResumeAsPromisesRequire() }
    }

    /// Handles a member's refusal of a heartbeat by checking whether another member has taken over. The clock of a
    /// paused virtual machine does not advance, so a refusal can be the first sign that the standbys' promises have
    /// expired.
    private func handleRefusal(by name: MemberName, sentAt sent: Moment, isolation: isolated any Actor = #isolation)
        async
    {
        guard lease.allowsWrites, takeoverLists.recordRefusal(by: name, sentAt: sent) else { return }
        wakeUp.wake(.heartbeatStatusChanged)
        await suspendOrResumeAsPromisesRequire()
        log.warning("member \"\(name)\" refused a heartbeat: checking whether another member has taken over")
    }

    private func trackAndLogResponse(_ response: HeartbeatResponse?, from name: MemberName) {
        let reason: String
        switch response {
        case .promisedNoTakeover:
            if heartbeatFailures.recordSuccess(of: name) { log.info("member \"\(name)\" accepts heartbeats again") }
            return
        case .sealed: return
        case .refusedBecauseOfOtherLeader: reason = "refused, the member does not recognize this leader"
        case .failed(let text): reason = text
        case nil: reason = "no response"
        }
        guard lease.allowsWrites, heartbeatFailures.recordFailure(of: name, at: now) else { return }
        board.publishSnapshot()
        log.warning(
            "could not send heartbeats to member \"\(name)\": \(reason). The member cannot take part in sealed failover. HINT: If it is running, check its restapi.allowlist, restapi.authentication and TLS settings."
        )
    }

    /// Lets PostgreSQL accept writes only while no standby can have taken over. If the standbys' promises not to take
    /// over are about to expire, `/sync` or `successors` is rewritten, which makes a takeover based on the key's old
    /// version fail.
    private func suspendOrResumeAsPromisesRequire(isolation: isolated any Actor = #isolation) async {
        guard lease.allowsWrites else { return }
        let allowances = allowances
        fencing.setFencerSuspensionDeadline()
        let isSyncInUse = takeoverLists.allowsSealing && settings.takeoverListKey == .sync
        if allowances.forSyncKey.requiredStep(at: now, me: me) != .allowWrites
            || allowances.forSyncKey.isEarlyTakeoverPossible && !isSyncInUse
        {
            rewriteSyncKey()
        }
        updateSuccessors(force: allowances.forSuccessorsKey.requiredStep(at: now, me: me) != .allowWrites)
        if allowances.mustSuspendWrites(at: now, me: me) {
            await suspension.suspend()
        } else {
            await suspension.resume()
        }
        await suspension.suspendAgainIfRunning()
    }

    // MARK: The takeover lists

    /// Must be called after every attempt to write `/sync` or `successors`. The standbys cannot take over from a failed leader
    /// until a heartbeat has carried the new version.
    func handleTakeoverListWrite(
        _ list: TakeoverList, outcome: WriteOutcome, isolation: isolated any Actor = #isolation
    ) async {
        takeoverLists.recordWrite(list, outcome)
        if list.key == .successors { fencing.refreshDeadlines(isSuspended: suspension.isPostgresSuspended) }
        if suspension.requiredSince != nil { await suspendOrResumeAsPromisesRequire() }
        if outcome.isWritten, isRunning, lease.allowsWrites, takeoverLists.allowsSealing { await sendHeartbeats() }
    }

    /// Writes the key `successors` in the background if it is out of date. With `force`, an unchanged list is written too. Its new
    /// version releases the standbys that have sealed, and makes a takeover on the old version fail.
    func updateSuccessors(force: Bool = false, isolation: isolated any Actor = #isolation) {
        let allowance = allowances.forSuccessorsKey
        let list = allowance.takeoverList
        guard list.leader != nil || settings.takeoverListKey == .successors, lease.allowsWrites else { return }
        fencing.refreshDeadlines(isSuspended: suspension.isPostgresSuspended)
        // If the list has changed its owner or was deleted since a heartbeat carried it, a successor might have taken over.
        let isUnclaimed =
            lease.isValid && !allowance.isEarlyTakeoverPossible
            && cluster.lastKnown?.memberThatReplaced(leader: me, in: list) == nil
        let desired = takeoverLists.desiredSuccessors
        guard list.isLed(by: me) || isUnclaimed, force || desired != list.withVersion(nil), !isWritingSuccessors else {
            return
        }
        isWritingSuccessors = true
        Task {
            let outcome = await takeoverLists.writeSuccessors(
                desired, replacing: list, by: now + list.heartbeatSilenceTimeout / 2)
            isWritingSuccessors = false
            if outcome == .conflict { wakeUp.wake(.dcsChanged) }
            await handleTakeoverListWrite(desired, outcome: outcome, isolation: isolation)
        }
    }

    /// Writes `/sync` unchanged in the background. Its new version releases the standbys that have sealed, and makes a takeover on
    /// the old version fail.
    private func rewriteSyncKey(isolation: isolated any Actor = #isolation) {
        let list = allowances.forSyncKey.takeoverList
        let sync = SyncState(leader: list.leader, quorum: list.quorum, standbys: list.standbys, version: list.version)
        guard list.isLed(by: me), sync.version != nil, !isRewritingSyncKey else { return }
        isRewritingSyncKey = true
        let sent = now
        Task {
            let state = sync.unversioned
            let outcome = await dcs.writeSync(
                state, ifVersion: sync.version, by: sent + Heartbeat.noTakeoverPromiseDuration / 2)
            isRewritingSyncKey = false
            syncPlanner.recordWrite(outcome)
            switch outcome {
            case .written(let version):
                if cluster.current?.sync == sync, let version { cluster.recordWrite(state, version: version) }
            case .conflict: wakeUp.wake(.synchronousReplication)
            case .unknown(let failure): log.debug("/sync could not be written anew: \(failure)")
            }
            await handleTakeoverListWrite(TakeoverList(state), outcome: outcome, isolation: isolation)
        }
    }

    // MARK: On a standby

    /// The leader whose heartbeats this member is receiving. On the leader, it is this member.
    var responsiveLeader: MemberName? { lease.isValid ? me : leaderMonitor.responsiveLeader }

    /// Responds to a heartbeat. A promise is recorded before it is returned.
    func handleHeartbeat(from leader: MemberName, version: KeyVersion?, isolation: isolated any Actor = #isolation)
        -> HeartbeatResponse
    {
        guard leader != me else { return .refusedBecauseOfOtherLeader }
        let rejection =
            if let state = cluster.lastKnown { heartbeatRejection(for: leader, in: state) } else {
                heartbeatRejectionWithoutDCS(for: leader, version: version)
            }
        if let rejection { return rejection }
        leaderMonitor.recordHeartbeat(from: leader, version: version)
        startIfNeeded()
        return .promisedNoTakeover(settings.heartbeatPromiseDuration)
    }

    private func heartbeatRejection(for leader: MemberName, in state: Cluster) -> HeartbeatResponse? {
        // In failsafe mode, the leader continues after its lock has expired, so the leader accepted in failsafe mode
        // counts too.
        guard (state.leader?.name ?? lease.failsafeLeader) == leader else { return .refusedBecauseOfOtherLeader }
        // If the takeover list and the leader lock name different leaders, the takeover list takes precedence.
        if let other = state.takeoverList(settings).leader, !other.matches(leader) {
            return .refusedBecauseOfOtherLeader
        }
        if let seal = seals.current, seal.leader == leader, seal.applies(to: state) { return .sealed }
        return nil
    }

    /// Returns the rejection of a heartbeat, or nil to accept it, for an agent that started during a DCS outage. The
    /// agent accepts heartbeats only from the leader that it has accepted in failsafe mode, and only if no seal saved
    /// on disk might still apply. The replica role is required because it is assigned only after the saved seal has
    /// been read.
    private func heartbeatRejectionWithoutDCS(for leader: MemberName, version: KeyVersion?) -> HeartbeatResponse? {
        let unknown = HeartbeatResponse.failed("the member has not read the DCS yet")
        guard memory.role == .replica, lease.failsafeLeader == leader else { return unknown }
        guard let seal = seals.current else { return nil }
        guard seal.leader == leader, let version else { return unknown }
        return seal.takeoverListVersion == version ? .sealed : nil
    }

    /// Clears the state that only a leader needs, and checks whether the leader is responding. Returns the time at
    /// which to run again.
    private func runStandbyStep(isolation: isolated any Actor = #isolation) -> Moment {
        takeoverLists.recordHeartbeatsStopped()
        heartbeatFailures.removeAll()
        suspension.clearAfterDemotion()
        fencing.clearFencerSuspensionDeadline()
        return leaderMonitor.checkLeader()
    }
}
