// Tracks the progress of synchronous replication and plans its next step. It performs no I/O.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport

final class SyncPlanner {
    private var plan = SynchronousReplication()
    /// The end of the grace period in which synchronous standbys can reconnect to a new primary (HA-191).
    private(set) var standbyReconnectDeadline: Moment?

    /// Whether `/sync` names only this leader, and no write that lists a standby can still take effect. It outlasts
    /// ``reset()``, which every DCS outage causes.
    private(set) var isSyncKeyWithoutStandbys = false

    private let config: ActiveConfiguration
    private let heartbeats: HeartbeatFailures
    private let time: any TimeSource
    private let log: Logger

    init(config: ActiveConfiguration, heartbeats: HeartbeatFailures, time: any TimeSource, log: Logger) {
        self.config = config
        self.heartbeats = heartbeats
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    var lastWrittenSyncKeyVersion: KeyVersion? { plan.lastWrittenSyncKeyVersion }
    /// Whether this leader has attempted to change the synchronous replication state since the last ``reset()``.
    var hasAttemptedChange: Bool { plan.hasAttemptedSyncKeyWrite }
    /// See ``SynchronousReplication/keepsFallback``.
    var keepsFallback: Bool { plan.keepsFallback }
    /// See ``SynchronousReplication/lacksRequiredStandby``.
    var lacksRequiredStandby: Bool { plan.lacksRequiredStandby }
    /// Whether the first commit after a promotion is certain to wait for a standby. In strict mode, the promotion waits until
    /// that is verified. Otherwise this standby must have set `synchronous_standby_names` beforehand.
    var isFirstCommitSynchronous: Bool { plan.isPreparedForPromotion || settings.isSynchronousModeStrict }

    /// Returns the next step towards the desired synchronous replication state. Also logs a warning when a standby
    /// stalls, or when another client starts streaming under a standby's name.
    func nextStep(in cluster: Cluster, status: SynchronousStatus) -> SynchronousReplication.Step {
        if !listsOnlyThisLeader(cluster.sync) { isSyncKeyWithoutStandbys = false }
        let previous = plan
        let step = plan.nextStep(input(cluster, status))
        if plan.lacksRequiredStandby, !previous.lacksRequiredStandby {
            log.warning(
                """
                No active replication connections from Patroni members and synchronous_mode_strict is requested. \
                Commits will be delayed.
                """)
        }
        for stream in status.streams where plan.stallDetector.isStalled(stream.name) {
            guard !stream.isOtherClientUsingMemberName, !previous.stallDetector.isStalled(stream.name) else { continue }
            let timeout = StalledStandbyDetector.timeout(settings).wholeSeconds
            log.warning(
                """
                standby "\(stream.name)" is connected but has not acknowledged any WAL for \(timeout) s: excluding \
                it from synchronous replication until it catches up
                """
            )
        }
        for name in cluster.sync.standbys
        where plan.replacedStandbys.subtracting(previous.replacedStandbys).contains(name.lowercasedApplicationName) {
            log.warning("replacing synchronous standby \"\(name)\": it confirms no WAL, but another standby does")
        }
        for name in plan.namesUsedByOtherClients where !previous.namesUsedByOtherClients.contains(name) {
            log.warning(
                """
                member "\(name)" and another replication client both use the application_name "\(name)", so commits \
                wait for both. HINT: Give the other client a different application_name.
                """
            )
        }
        return step
    }

    /// See ``SynchronousReplication/standbyNamesWithoutDCS(_:)``.
    func standbyNamesWithoutDCS(in cluster: Cluster, status: SynchronousStatus) -> SynchronousNames? {
        isSyncKeyWithoutStandbys ? plan.standbyNamesWithoutDCS(input(cluster, status)) : nil
    }

    private func input(_ cluster: Cluster, _ status: SynchronousStatus) -> SynchronousReplication.StepInput {
        var input = SynchronousReplication.StepInput(
            me: me, site: config.local.site, settings: settings, members: cluster.members, sync: cluster.sync,
            status: status, now: now, reconnectDeadline: standbyReconnectDeadline)
        input.heartbeatAges = heartbeats.heartbeatAges(at: now)
        input.retainedSlots = cluster.status.retainedSlots ?? []
        return input
    }

    private func listsOnlyThisLeader(_ sync: SyncState) -> Bool {
        sync.leader?.matches(me) == true && sync.includingFallback.standbys.isEmpty
    }

    /// Returns how soon `standbys` must be checked again: within a second, or when the heartbeats of one of them time out.
    func pollInterval(for standbys: [MemberName]) -> Duration {
        let ages = heartbeats.heartbeatAges(at: now)
        let oldest = standbys.compactMap { ages[$0.lowercasedApplicationName] }.max() ?? .zero
        return min(.seconds(1), max(.milliseconds(200), StalledStandbyDetector.heartbeatTimeout - oldest))
    }

    /// Records the outcome of a write to `/sync`.
    func recordWrite(of sync: SyncState, _ outcome: WriteOutcome) {
        plan.recordSyncKeyWrite(outcome)
        isSyncKeyWithoutStandbys = listsOnlyThisLeader(sync) && (outcome.isWritten || isSyncKeyWithoutStandbys)
    }

    func recordStandbyNamesApplied(_ names: SynchronousNames) { plan.recordStandbyNamesApplied(names) }
    func recordStandbyNamesNotApplied() { plan.recordStandbyNamesUnconfirmed() }
    func recordStandbyNamesForPromotion(_ names: SynchronousStandbyNamesSource) {
        plan.isPreparedForPromotion = names.requiresStandby
    }

    /// Gives the synchronous standbys one `loop_wait` to reconnect after a start or a promotion.
    func beginStandbyReconnectGracePeriod() { standbyReconnectDeadline = now + settings.loopWait }

    func reset() { plan = SynchronousReplication() }

    /// Resets the planning state, except for whether this standby has already set `synchronous_standby_names` for its
    /// promotion.
    func resetForPromotion() {
        let isReady = plan.isPreparedForPromotion
        reset()
        plan.isPreparedForPromotion = isReady
    }
}
