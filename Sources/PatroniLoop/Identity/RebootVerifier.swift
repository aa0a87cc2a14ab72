// Keeps the leader lock of a rebooted leader, and collects the evidence that this host is not a clone.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The lock is renewed without a lease. No other member is elected, and this member accepts no writes either.
final class RebootVerifier {
    private static let interval: Duration = .milliseconds(250)

    private var isRunning = false
    private var retainedAt: Moment?
    /// A renewal can take effect even if its response is lost.
    private var lastRenewalAttempt: Moment?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let requests: RequestQueue
    private let duplicates: MemberKeyGuard
    private let wakeUp: WakeUpSignal
    private let agentID: String
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        requests: RequestQueue, duplicates: MemberKeyGuard, wakeUp: WakeUpSignal, agentID: String, dcs: any DCSClient,
        peers: any PeerClient, monitor: any ServerMonitoring, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.requests = requests
        self.duplicates = duplicates
        self.wakeUp = wakeUp
        self.agentID = agentID
        self.dcs = dcs
        self.peers = peers
        self.monitor = monitor
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }
    private var isNeeded: Bool { duplicates.needsEvidenceOfReboot && !requests.isShuttingDown }

    /// A renewal attaches the lock to this agent's DCS session, so the lock does not expire when the renewals stop.
    private var mustReleaseLock: Bool {
        cluster.current != nil && duplicates.isForeignLockAbandoned
            && lastRenewalAttempt.map { now - $0 >= settings.ttl } == true
    }

    func startIfNeeded(isolation: isolated any Actor = #isolation) {
        guard !isRunning, isNeeded || mustReleaseLock else { return }
        isRunning = true
        Task {
            _ = isolation
            while isNeeded, let state = cluster.current {
                await retainLockIfDue()
                let evidence = await collectEvidence(in: state)
                duplicates.record(evidence)
                if evidence == .gone {
                    log.info("this host has replaced the leader at its address, resuming as the leader")
                }
                if evidence == .inconclusive { await time.sleep(until: now + Self.interval) }
            }
            if mustReleaseLock { await releaseLock() }
            isRunning = false
            wakeUp.wake(.dcsChanged)
        }
    }

    private func releaseLock() async {
        log.warning("releasing the leader lock: its previous holder has not renewed it, but might still be running")
        if case .unknown = await dcs.releaseLeader(position: nil, by: now + settings.retryTimeout) {
            return await time.sleep(until: now + .seconds(1))
        }
        lastRenewalAttempt = nil
    }

    /// A member that has no data, or cannot start PostgreSQL, lets the lock expire.
    private func retainLockIfDue() async {
        guard case .initialized = postgres.latest.directory, ruleState.current.startFailure == nil,
            retainedAt.map({ now - $0 >= min(settings.loopWait, settings.ttl / 6) }) ?? true
        else { return }
        let response = await dcs.renewLeader(by: now + settings.retryTimeout)
        lastRenewalAttempt = now
        guard case .held = response else { return }
        retainedAt = now
        duplicates.recordLockRetained()
    }

    private func collectEvidence(in state: Cluster) async -> PreviousAgentEvidence {
        let (me, peers, time) = (me, peers, time)
        let others = state.members.filter { $0.name != me }
        if others.isEmpty {
            guard let key = state.member(me) else { return .inconclusive }
            return await peers.probe(.agent, on: key, by: now + .seconds(1))?.agentID == agentID ? .gone : .inconclusive
        }
        let observations = await others.queryAll { member in
            // The status is read second, because the probe ends a stream that has outlasted its server.
            let id = await peers.probe(.agentAtAddress(of: me), on: member, by: time.now + .seconds(2))?.agentID
            let deadline = time.now + (id == nil ? .milliseconds(500) : .seconds(2))
            return (agentID: id, status: await peers.status(of: [member], by: deadline).first?.response)
        }
        let clients = await localReplicationClients()
        let witnesses = others.map { member in
            PreviousAgentEvidence.Witness(
                member: member, reachedAgentID: observations[member.name]?.agentID,
                status: observations[member.name]?.status,
                streamsFromLocalServer: clients.contains(where: member.name.matches))
        }
        return PreviousAgentEvidence(witnesses: witnesses, ownAgentID: agentID, me: me)
    }

    private func localReplicationClients() async -> [MemberName] {
        guard postgres.status.running != nil else { return [] }
        return await monitor.readStatusForRESTAPI(leaderTimeline: nil, by: now + Timeouts.query).walSenders.map {
            MemberName($0.applicationName)
        }
    }
}
