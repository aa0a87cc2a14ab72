// The two lists of standbys that can take over in a sealed failover (`/sync` and `successors`), and those standbys' promises.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Computes how long this leader can accept writes before a standby might take over.
final class TakeoverLists {
    private(set) var writeDeadlines = CombinedWriteDeadlines()

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let requests: RequestQueue
    private let dcs: any DCSClient
    private let leaseGuard: any LeaseGuard
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, ruleState: RuleStateHolder, jobs: JobStatus,
        requests: RequestQueue, dcs: any DCSClient, leaseGuard: any LeaseGuard, monitor: any ServerMonitoring,
        time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.ruleState = ruleState
        self.jobs = jobs
        self.requests = requests
        self.dcs = dcs
        self.leaseGuard = leaseGuard
        self.monitor = monitor
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Whether this member currently takes part in sealed failover, as the leader or as a standby.
    var isSealedFailoverActive: Bool { settings.takeoverListKey != nil && !settings.isPaused && !requests.isClosed }

    /// Whether this leader lets standbys seal and take over. If true, its heartbeats include the version of the
    /// takeover list, without which a standby cannot do either.
    ///
    /// The rewind after a failover would discard the WAL that a stalled archiver has left.
    var allowsSealing: Bool { isSealingPossible && !monitor.isArchiverStalled() }

    private var isSealingPossible: Bool {
        guard isSealedFailoverActive, settings.takeoverListKey == .sync || leaseGuard.hasFencer else { return false }
        return cluster.lastKnown?.sealedFailoverObstacle(settings)?.isEmptyTakeoverList ?? true
    }

    /// Whether this leader sends heartbeats. They also detect a failed standby, which is useful even if no standby could
    /// commit after a takeover.
    var sendsHeartbeats: Bool {
        isSealingPossible
            || isSealedFailoverActive && cluster.lastKnown?.sealedFailoverObstacle(settings) == .successorCannotCommit
    }

    /// Whether PostgreSQL must be suspended, because a standby might take over.
    var requiresSuspension: Bool { writeDeadlines.mustSuspendWrites(at: now, me: me) }

    /// The desired content of the `successors` key: the members that are eligible for promotion and respond to
    /// heartbeats. An unresponsive standby is removed while its last promise is still valid, so that the leader does
    /// not have to suspend writes.
    var desiredSuccessors: TakeoverList {
        guard settings.takeoverListKey == .successors, allowsSealing else { return .noSuccessors }
        let others = cluster.lastKnown?.members.filter { $0.name != me && $0.isEligibleForPromotion } ?? []
        let isPrimary = ruleState.role == .primary && !jobs.isPromoting
        let names = writeDeadlines.forSuccessorsKey.standbysEligibleForTakeoverList(
            among: isPrimary ? others.map(\.name) : [], at: now)
        return TakeoverList(of: me, names, after: settings.effectiveSealedFailoverSilence)
    }

    // MARK: The lists in the DCS

    /// Records the takeover lists in `state`. `start` is when the DCS read that returned `state` began.
    func observe(_ state: Cluster, requestedAt start: Moment) {
        writeDeadlines.observe(
            state, requestedAt: start, receivedAt: now, by: me, isPrimary: ruleState.role == .primary, settings)
    }

    /// Reverts to the older takeover lists in a DCS that has lost changes. This is safe for two reasons. No standby can
    /// take over using a lost version of a list, and a successor of this leader cannot have written an older list.
    func revert(to restored: Cluster, requestedAt start: Moment) {
        let lists = [
            (TakeoverList(restored.sync), writeDeadlines.forSyncKey),
            (restored.successors, writeDeadlines.forSuccessorsKey),
        ]
        for (list, allowance) in lists where list.version.precedes(allowance.takeoverList.version) {
            writeDeadlines.recordListWrite(list, .written(list.version), receivedAt: start)
        }
    }

    func recordWrite(_ list: TakeoverList, _ outcome: WriteOutcome) {
        writeDeadlines.recordListWrite(list, outcome, receivedAt: now)
        if case .unknown(let failure) = outcome { recordFailedDCSWrite(failure) }
    }

    func recordFailedDCSWrite(_ failure: DCSError) {
        if failure.isOutOfSpace { writeDeadlines.recordFullDCS(at: now) }
    }

    func recordLockHeld(at requestTime: Moment) { writeDeadlines.recordLockHeld(at: requestTime) }

    /// Replaces the key `successors` by compare-and-swap. The caller must pass the outcome to
    /// ``HeartbeatService/handleTakeoverListWrite(_:outcome:isolation:)``.
    func writeSuccessors(_ new: TakeoverList, replacing old: TakeoverList, by deadline: Moment) async -> WriteOutcome {
        let outcome = await dcs.writeSuccessors(new, ifVersion: old.version, by: deadline)
        switch outcome {
        case .written(let version):
            if cluster.current?.successors == old { cluster.recordWrite(new.withVersion(version)) }
            guard new.standbys != old.standbys, old.isLed(by: me) else { break }
            let names = new.standbys.map(\.text).joined(separator: ", ")
            log.info(
                names.isEmpty
                    ? """
                    sealed failover is unavailable: no replica is eligible to take over before the leader lock \
                    expires
                    """
                    : """
                    sealed failover is available: \(names) can take over after \
                    \(new.heartbeatSilenceTimeout.wholeSeconds) s without a heartbeat from the leader
                    """
            )
        case .conflict: break
        case .unknown(let failure):
            log.debug(
                """
                could not write the /successors key, which lists the replicas that can take over in a sealed \
                failover: \(failure)
                """)
        }
        return outcome
    }

    // MARK: Heartbeats

    /// Returns the takeover list version to send in the next heartbeats, or nil if sealing is not allowed. A standby
    /// can use that version to take over. From now on, the leader therefore accepts writes only while the standbys
    /// promise not to take over.
    func beginHeartbeatRound() -> KeyVersion? {
        guard allowsSealing, let key = settings.takeoverListKey else { return nil }
        return writeDeadlines.beginHeartbeatRound(key, at: now, by: me)
    }

    func recordPromise(by name: MemberName, for duration: Duration, sentAt sent: Moment) {
        writeDeadlines.recordNoTakeoverPromise(
            by: name, for: min(duration, settings.heartbeatPromiseDuration), heartbeatSentAt: sent)
    }

    /// Records that a member refused a heartbeat. Returns true if an earlier promise from that member still appears
    /// valid.
    func recordRefusal(by name: MemberName, sentAt sent: Moment) -> Bool {
        writeDeadlines.recordHeartbeatRefusal(by: name, heartbeatSentAt: sent, at: now)
    }

    func recordHeartbeatsStopped() { writeDeadlines.stopHeartbeats() }
}
