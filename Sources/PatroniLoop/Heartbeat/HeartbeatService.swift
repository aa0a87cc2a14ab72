// Heartbeats between the leader and its standbys. They run independently of the HA cycle, which the DCS or PostgreSQL can delay.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Sends heartbeats on the leader, and responds to them on a standby. With each response, a standby promises not to
/// take over for a limited time. The leader suspends PostgreSQL before those promises expire. A standby also uses the
/// heartbeats to monitor the leader.
///
/// The service also maintains the DCS key `successors`, which lists the standbys that can take over. The heartbeat
/// responses determine the content of that key, and each new version of the key requires a new round of heartbeats.
final class HeartbeatService {
    private var isRunning = false
    private var nextHeartbeatAt = Moment(nanoseconds: 0)
    private var isRewritingSyncKey = false
    private var isWritingSuccessors = false
    /// When this member last wrote `/sync` or `successors` successfully.
    private var listWrittenAt: Moment?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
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
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        lease: LeaseStatus, takeoverLists: TakeoverLists, leaderMonitor: LeaderMonitor, seals: SealKeeper,
        suspension: SuspensionController,
        fencing: FencingController, heartbeatFailures: HeartbeatFailures, syncPlanner: SyncPlanner, board: StatusBoard,
        wakeUp: WakeUpSignal, dcs: any DCSClient, peers: any PeerClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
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

    private var writeDeadlines: CombinedWriteDeadlines { takeoverLists.writeDeadlines }

    /// Whether heartbeats must be sent or monitored. After sealed failover is disabled, the leader keeps sending
    /// heartbeats until the takeover list in the DCS allows no standby to take over. This is needed because a standby
    /// might still use the old settings, or might have taken over already.
    private var areHeartbeatsNeeded: Bool {
        if lease.allowsWrites {
            return takeoverLists.sendsHeartbeats || writeDeadlines.isEarlyTakeoverPossible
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
            // Reset the failure detector. Otherwise a leader that stopped its heartbeats on purpose would count as
            // unresponsive when heartbeats resume.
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
        return min(nextHeartbeatAt, writeDeadlines.nextStepChangeTime(after: now, me: me) ?? nextHeartbeatAt)
    }

    private func sendHeartbeats(isolation: isolated any Actor = #isolation) async {
        nextHeartbeatAt = now + Heartbeat.period
        let version = takeoverLists.beginHeartbeatRound()
        // Set the fencer's deadline first, because a standby can rely on the heartbeat as soon as it is sent.
        await suspendOrResumeAsPromisesRequire()
        let (members, sent) = (cluster.lastKnown?.members ?? [], now)
        heartbeatFailures.removeMembers(notIn: members)
        for member in members where member.name != me {
            // Send each heartbeat in its own task, so that a slow member does not delay the responses of the others.
            Task { await sendHeartbeat(to: member, version: version, at: sent, isolation: isolation) }
        }
    }

    private func sendHeartbeat(
        to member: Member, version: KeyVersion?, at sent: Moment, isolation: isolated any Actor = #isolation
    ) async {
        let heartbeat = HeartbeatMessage(
            leader: me, takeoverListVersion: version, lsn: postgres.polledPrimaryLSN,
            remainingPromise: writeDeadlines.forSyncKey.remainingPromise(of: member.name, at: now))
        let response = await peers.send(heartbeat, to: member, by: sent + Heartbeat.noTakeoverPromiseDuration)
        trackAndLogResponse(response, from: member.name)
        switch response {
        case .promisedNoTakeover(let duration):
            takeoverLists.recordPromise(by: member.name, for: duration, sentAt: sent)
            updateSuccessors()
        case .sealed:
            await handleRefusal(by: member.name, sentAt: sent)
            // Each write sends heartbeats, so a standby that cannot read the new version would cause continuous writes.
            if let listWrittenAt, now < listWrittenAt + Heartbeat.noTakeoverPromiseDuration { break }
            rewriteSyncKey()
            updateSuccessors(force: true)
        case .refusedBecauseOfOtherLeader: return await handleRefusal(by: member.name, sentAt: sent)
        case .failed, nil: return
        }
        if suspension.requiredSince != nil { await suspendOrResumeAsPromisesRequire() }
    }

    /// Checks whether another member has taken over, after a member has refused a heartbeat. A refusal can be the first
    /// sign of a takeover if this virtual machine was paused, because its clock stops and the standbys' promises still
    /// appear valid.
    private func handleRefusal(by name: MemberName, sentAt sent: Moment, isolation: isolated any Actor = #isolation)
        async
    {
        guard lease.allowsWrites, takeoverLists.recordRefusal(by: name, sentAt: sent) else { return }
        wakeUp.wake(.heartbeatStatusChanged)
        await suspendOrResumeAsPromisesRequire()
        log.warning(
            "member \"\(name)\" rejected a heartbeat from this leader: checking whether another member has taken over")
    }

    private func trackAndLogResponse(_ response: HeartbeatResponse?, from name: MemberName) {
        let reason: String
        var hint = " HINT: If it is running, check its restapi.allowlist, restapi.authentication and TLS settings."
        switch response {
        case .promisedNoTakeover:
            if heartbeatFailures.recordSuccess(of: name, at: now) {
                log.info("member \"\(name)\" is accepting heartbeats again")
            }
            return
        case .sealed: return
        case .refusedBecauseOfOtherLeader:
            reason = "\"\(name)\" does not recognize this member as the leader"
            hint = ""
        case .failed(let text): reason = text
        case nil: reason = "no response"
        }
        guard lease.allowsWrites, heartbeatFailures.recordFailure(of: name, at: now) else { return }
        board.publishSnapshot()
        log.warning(
            """
            could not send heartbeats to member "\(name)": \(reason). "\(name)" cannot take part in sealed \
            failover.\(hint)
            """
        )
    }

    /// Suspends PostgreSQL if a standby might take over, and resumes it otherwise. When the standbys' promises are
    /// about to expire, the method also rewrites `/sync` or `successors`. The new key version blocks any takeover that
    /// is based on the old version.
    private func suspendOrResumeAsPromisesRequire(isolation: isolated any Actor = #isolation) async {
        guard lease.allowsWrites else { return }
        let allowances = writeDeadlines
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

    /// Records an attempt to write `/sync` or `successors`, and sends heartbeats if the write succeeded. Call it after
    /// every attempt, because the standbys cannot take over from a failed leader until they receive the new key version
    /// in a heartbeat.
    func handleTakeoverListWrite(
        _ list: TakeoverList, outcome: WriteOutcome, isolation: isolated any Actor = #isolation
    ) async {
        takeoverLists.recordWrite(list, outcome)
        if outcome.isWritten { listWrittenAt = now }
        if list.key == .successors { fencing.refreshDeadlines(isSuspended: suspension.isPostgresSuspended) }
        if suspension.requiredSince != nil { await suspendOrResumeAsPromisesRequire() }
        if outcome.isWritten, isRunning, lease.allowsWrites, takeoverLists.allowsSealing { await sendHeartbeats() }
    }

    /// Writes the `successors` key in the background if the list has changed or `force` is true. The new key version
    /// cancels the standbys' seals and blocks any takeover that is based on the old version.
    func updateSuccessors(force: Bool = false, isolation: isolated any Actor = #isolation) {
        let allowance = writeDeadlines.forSuccessorsKey
        let list = allowance.takeoverList
        guard list.leader != nil || settings.takeoverListKey == .successors, lease.allowsWrites else { return }
        fencing.refreshDeadlines(isSuspended: suspension.isPostgresSuspended)
        // Do not claim the list if a successor might have taken over. That is possible if the list was deleted or
        // rewritten by another member after its version was sent in a heartbeat.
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
                desired, replacing: list, by: lease.dcsRequestDeadline())
            isWritingSuccessors = false
            if outcome == .conflict { wakeUp.wake(.dcsChanged) }
            await handleTakeoverListWrite(desired, outcome: outcome, isolation: isolation)
        }
    }

    /// Rewrites `/sync` with the same content, in the background. The new key version cancels the standbys' seals and
    /// blocks any takeover that is based on the old version.
    private func rewriteSyncKey(isolation: isolated any Actor = #isolation) {
        let list = writeDeadlines.forSyncKey.takeoverList
        let sync = list.syncState
        guard list.isLed(by: me), sync.version != nil, !isRewritingSyncKey else { return }
        isRewritingSyncKey = true
        Task {
            let state = sync.unversioned.recording(settings.crossSiteMode)
            let outcome = await dcs.writeSync(state, ifVersion: sync.version, by: lease.dcsRequestDeadline())
            isRewritingSyncKey = false
            syncPlanner.recordWrite(of: state, outcome)
            switch outcome {
            case .written(let version):
                if cluster.current?.sync == sync, let version { cluster.recordWrite(state, version: version) }
            case .conflict: wakeUp.wake(.synchronousReplication)
            case .unknown(let failure): log.debug("could not rewrite the /sync key: \(failure)")
            }
            await handleTakeoverListWrite(TakeoverList(state), outcome: outcome, isolation: isolation)
        }
    }

    // MARK: On a standby

    /// The leader whose heartbeats this member is receiving. On the leader, it is this member.
    var responsiveLeader: MemberName? { lease.isValid ? me : leaderMonitor.responsiveLeader }

    /// Responds to a heartbeat from `leader`. If the response is a promise not to take over, the promise is recorded
    /// first.
    func handle(_ heartbeat: HeartbeatMessage, isolation: isolated any Actor = #isolation) -> HeartbeatResponse {
        let leader = heartbeat.leader
        guard leader != me else { return .refusedBecauseOfOtherLeader }
        let rejection =
            if let state = cluster.lastKnown { heartbeatRejection(for: leader, in: state) } else {
                heartbeatRejectionWithoutDCS(for: leader, version: heartbeat.takeoverListVersion)
            }
        if let rejection { return rejection }
        leaderMonitor.record(heartbeat)
        startIfNeeded()
        return .promisedNoTakeover(settings.heartbeatPromiseDuration)
    }

    private func heartbeatRejection(for leader: MemberName, in state: Cluster) -> HeartbeatResponse? {
        // If the leader lock has expired, compare with the leader that this member accepted in failsafe mode. Such a
        // leader keeps running without the lock.
        guard (state.leader?.name ?? lease.failsafeLeader) == leader else { return .refusedBecauseOfOtherLeader }
        // If the takeover list and the leader lock name different leaders, the takeover list takes precedence.
        if let other = state.takeoverList(settings).leader, !other.matches(leader) {
            return .refusedBecauseOfOtherLeader
        }
        if let seal = seals.current, seal.leader == leader, seal.applies(to: state) { return .sealed }
        return nil
    }

    /// Returns the rejection of a heartbeat, or nil to accept it. This variant is for an agent that started during a
    /// DCS outage.
    ///
    /// The sender must be the leader that this member accepted in failsafe mode, and no saved seal can apply. The
    /// member must also have the replica role, which shows that the saved seal has been loaded.
    private func heartbeatRejectionWithoutDCS(for leader: MemberName, version: KeyVersion?) -> HeartbeatResponse? {
        let unknown = HeartbeatResponse.failed("the member has not read the DCS yet")
        guard ruleState.role == .replica, lease.failsafeLeader == leader else { return unknown }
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
