// Keeps the `/sync` key and `synchronous_standby_names` consistent with each other and with the connected standbys.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Executes the steps that ``SyncPlanner`` plans.
final class SyncReplicationManager {
    /// The value of `synchronous_standby_names` that was last logged.
    private var lastLoggedStandbyNames: SynchronousNames?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let syncPlanner: SyncPlanner
    private let takeoverLists: TakeoverLists
    private let heartbeats: HeartbeatService
    private let board: StatusBoard
    private let wakeUp: WakeUpSignal
    private let dcs: any DCSClient
    private let synchronous: any SynchronousCommitControl
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus,
        lease: LeaseStatus, syncPlanner: SyncPlanner, takeoverLists: TakeoverLists, heartbeats: HeartbeatService,
        board: StatusBoard, wakeUp: WakeUpSignal, dcs: any DCSClient,
        synchronous: any SynchronousCommitControl, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.syncPlanner = syncPlanner
        self.takeoverLists = takeoverLists
        self.heartbeats = heartbeats
        self.board = board
        self.wakeUp = wakeUp
        self.dcs = dcs
        self.synchronous = synchronous
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// How soon the primary must be queried between cycles, or nil if it needs no check. Commits hang while a
    /// synchronous standby is down, and a sealed failover must not wait for the next cycle to detect a frozen primary.
    var pollInterval: Duration? {
        guard settings.managesSynchronousStandbys || takeoverLists.allowsSealing, lease.isValid,
            postgres.status.isPrimary
        else { return nil }
        return syncPlanner.pollInterval(for: cluster.current?.sync.standbys ?? [])
    }

    /// Checks the primary between two cycles. Returns the delay until the next cycle, or nil if it needs none.
    func poll(until deadline: Moment, isolation: isolated any Actor = #isolation) async -> Duration? {
        if settings.managesSynchronousStandbys { return await reconcile(until: deadline) }
        guard jobs.isIdle else { return nil }
        return await queryStatus() == nil ? retryDelay : nil
    }

    private func queryStatus() async -> SynchronousStatus? {
        let sent = now
        let status = await synchronous.synchronousStatus(by: sent + Timeouts.query)
        if let status { postgres.recordPoll(primaryLSN: status.endOfWAL) }
        if status == nil, now >= sent + Timeouts.query { postgres.recordTimeout(ofQuerySentAt: sent) }
        return status
    }

    private var retryDelay: Duration {
        postgres.unresponsiveSince == nil ? postgres.retryDelay(loopWait: settings.loopWait) : .zero
    }

    /// Whether a new primary should briefly postpone its checkpoint, so that its first synchronous standby can connect.
    /// PostgreSQL's checkpointer process puts a new `synchronous_standby_names` into effect, and cannot do so while it
    /// runs an immediate checkpoint.
    var isAwaitingFirstStandby: Bool {
        guard postgres.latest.needsCheckpointAfterPromotion, settings.managesSynchronousStandbys,
            let state = cluster.current,
            state.sync.standbys.isEmpty, let grace = syncPlanner.standbyReconnectDeadline,
            now < grace - settings.loopWait + .seconds(3)
        else { return false }
        return state.members.contains { $0.name != me && $0.isRunning && $0.tags.canBeSynchronous }
    }

    /// Updates `/sync` and `synchronous_standby_names` step by step until they are in the desired state or `deadline`
    /// passes, even in maintenance mode (HA-168). Returns the delay until the next attempt, or nil if there is nothing
    /// to do.
    func reconcile(until deadline: Moment, isolation: isolated any Actor = #isolation) async -> Duration? {
        guard cluster.current?.leader?.name == me, postgres.status.isPrimary else {
            // Keep the planner's state during a promotion, because it contains the synchronous standbys that the new
            // primary starts with.
            if !jobs.isPromoting { syncPlanner.reset() }
            await presetStandbyNamesForPromotion()
            if cluster.current == nil { await resumeCommitsWithoutDCS() }
            return nil
        }
        while lease.isValid, jobs.isIdle, let state = cluster.current {
            guard settings.managesSynchronousStandbys || !state.sync.isEmpty || syncPlanner.hasAttemptedChange else {
                return await restoreConfiguredStandbyNames() ? nil : .seconds(1)
            }
            if settings.isSynchronous, takeoverLists.writeDeadlines.forSuccessorsKey.isEarlyTakeoverPossible {
                return .milliseconds(100)
            }
            guard let status = await queryStatus() else { return retryDelay }
            var step = syncPlanner.nextStep(in: state, status: status)
            let keptFallback = syncPlanner.keepsFallback ? state.sync.fallback : nil
            if state.sync.fallback != keptFallback, state.sync.leader == me, endsFallback(step) {
                step = .writeSyncKey(state.sync.unversioned, because: .invalidatingPendingWrite)
            }
            switch step {
            case .noChangeNeeded: return nil
            case .restoreConfiguredStandbyNames: return await restoreConfiguredStandbyNames() ? nil : .seconds(1)
            case .writeSyncKey(var sync, let cause):
                sync.fallback = keptFallback
                guard await publish(sync, replacing: state.sync, because: cause) else {
                    await resumeCommitsWithoutDCS()
                    return .seconds(1)
                }
            case .setSynchronousStandbyNames(let names):
                guard await apply(names) else { return .seconds(1) }
            case .waitForStandbys: await time.sleep(until: now + .milliseconds(50))
            }
            if now >= deadline { return .seconds(1) }
        }
        return nil
    }

    /// A ``SyncFallback`` holds only while commits wait for the standbys of the promotion, or for the placeholder.
    private func endsFallback(_ step: SynchronousReplication.Step) -> Bool {
        switch step {
        case .writeSyncKey: false
        case .setSynchronousStandbyNames, .restoreConfiguredStandbyNames: true
        case .noChangeNeeded, .waitForStandbys:
            // A rewound member publishes `nosync` while it is listed, so blocked commits wait for the end of the fallback.
            syncPlanner.lacksRequiredStandby || now >= syncPlanner.standbyReconnectDeadline ?? now
        }
    }

    /// In strict mode, lets a standby that has returned confirm commits although `/sync` cannot be written.
    private func resumeCommitsWithoutDCS() async {
        guard settings.managesSynchronousStandbys, settings.isSynchronousModeStrict,
            syncPlanner.isSyncKeyWithoutStandbys,
            postgres.status.isPrimary, let state = cluster.lastKnown, let status = await queryStatus(), lease.isValid,
            jobs.isIdle, let names = syncPlanner.standbyNamesWithoutDCS(in: state, status: status)
        else { return }
        _ = await apply(names)
    }

    // MARK: The /sync key

    /// Replaces `/sync` by compare-and-swap, and updates the state that is derived from the key.
    func writeSyncKey(_ state: SyncState, ifVersion version: KeyVersion?, isolation: isolated any Actor = #isolation)
        async -> WriteOutcome
    {
        // Refuse the write while an asynchronous standby could still take over through `successors`. Such a takeover
        // would break the guarantee of `/sync` that no acknowledged commit is lost.
        if !state.isEmpty, takeoverLists.writeDeadlines.forSuccessorsKey.isEarlyTakeoverPossible {
            return .unknown(
                DCSError(
                    .unavailable,
                    """
                    not enabling synchronous replication yet: an asynchronous replica is still allowed to take over in \
                    a sealed failover (fast failover)
                    """
                ))
        }
        let state = state.recording(settings.crossSiteMode)
        let outcome = await dcs.writeSync(state, ifVersion: version, by: lease.dcsRequestDeadline())
        syncPlanner.recordWrite(of: state, outcome)
        if case .written(let written?) = outcome { cluster.recordWrite(state, version: written) }
        await heartbeats.handleTakeoverListWrite(TakeoverList(state), outcome: outcome)
        return outcome
    }

    /// Writes `/sync` and logs the change. Returns false if the DCS must be read again before the next change.
    private func publish(
        _ state: SyncState, replacing old: SyncState, because cause: SynchronousReplication.SyncWriteReason,
        isolation: isolated any Actor = #isolation
    ) async -> Bool {
        switch await writeSyncKey(state, ifVersion: old.version) {
        case .written(let version):
            log.info("\(cause.logMessage(me: me, from: old, to: state))")
            guard version != nil else { return false }
            board.publishSnapshot()
            return true
        case .conflict:
            log.info("Synchronous replication key updated by someone else")
            wakeUp.wake(.synchronousReplication)
        case .unknown(let failure): log.warning("Updating sync state failed: \(failure)")
        }
        return false
    }

    // MARK: synchronous_standby_names

    /// Reverts `synchronous_standby_names` to the value that the operator has configured. Returns false on failure.
    func restoreConfiguredStandbyNames() async -> Bool {
        lastLoggedStandbyNames = nil
        do throws(JobFailure) {
            try await synchronous.setSynchronousNames(.configuredByOperator, by: now + Timeouts.query)
            syncPlanner.reset()
            return true
        } catch {
            log.error("could not restore the configured value of synchronous_standby_names: \(error)")
            syncPlanner.recordStandbyNamesNotApplied()
            return false
        }
    }

    /// Sets `synchronous_standby_names` to the standbys that the first commits after a promotion must wait for.
    func applyForPromotion(_ names: SynchronousNames) async throws(JobFailure) {
        // In strict mode the promotion cannot proceed until `synchronous_standby_names` is set, so a slow server gets
        // more time.
        let timeout = settings.isSynchronousModeStrict ? max(settings.retryTimeout, Timeouts.query) : Timeouts.query
        do throws(JobFailure) {
            try await synchronous.setSynchronousNames(.managedByAgent(names.settingValue), by: now + timeout)
        } catch {
            log.error("could not set synchronous_standby_names: \(error)")
            syncPlanner.recordStandbyNamesNotApplied()
            throw error
        }
        syncPlanner.recordStandbyNamesApplied(names)
    }

    private func apply(_ names: SynchronousNames) async -> Bool {
        // The change is logged once, even if PostgreSQL does not apply it.
        let isNew = names != lastLoggedStandbyNames
        lastLoggedStandbyNames = names
        if isNew { logChange(to: names) }
        do throws(JobFailure) {
            try await synchronous.setSynchronousNames(.managedByAgent(names.settingValue), by: now + Timeouts.query)
        } catch {
            syncPlanner.recordStandbyNamesNotApplied()
            log.log(
                level: isNew ? .warning : .debug,
                "the new value of synchronous_standby_names has not taken effect yet: \(error)")
            return false
        }
        syncPlanner.recordStandbyNamesApplied(names)
        return true
    }

    private func logChange(to names: SynchronousNames) {
        if names.isPlaceholder || names.hasWildcard {
            return log.info("Assigning synchronous_standby_names to \(names.settingValue ?? "")")
        }
        let list = names.names.map(\.text)
        if settings.synchronousMode == .quorum {
            log.info(
                """
                Setting synchronous replication to \(names.requiredConfirmations) of \
                \(list.count) (\(list.joined(separator: ", ")))
                """
            )
            return
        }
        log.info("Assigning synchronous standby status to [\(list.map { "'\($0)'" }.joined(separator: ", "))]")
    }

    /// Sets `synchronous_standby_names` on a standby before any promotion, because the checkpointer process can take
    /// minutes to apply the setting.
    ///
    /// The setting stays empty in two cases. If no standby would remain after the promotion, commits would hang for
    /// those minutes. In maintenance mode, no agent would maintain the setting after a manual promotion.
    private func presetStandbyNamesForPromotion() async {
        guard jobs.isIdle, let standby = postgres.status.running, !standby.isPrimary, standby.loginRefusal == nil,
            let state = cluster.current
        else { return }
        var names = SynchronousStandbyNamesSource.configuredByOperator
        if settings.managesSynchronousStandbys {
            // Only a synchronous standby can be promoted. The other standbys keep their current
            // `synchronous_standby_names`, because `/sync` is briefly empty after a failover and they would otherwise
            // change the setting twice.
            guard settings.isPaused || state.sync.hasStandby(me) else { return }
            let terms = Promotion.SynchronousReplicationInputs(
                me: me, site: config.local.site, members: state.members, settings: settings, sync: state.sync,
                supportsQuorumCommit: standby.version >= 100_000)
            names = .managedByAgent(settings.isPaused ? nil : terms.initialStandbyNames.settingValue)
        }
        do throws(JobFailure) {
            try await synchronous.setSynchronousNames(names, by: now + Timeouts.query)
            syncPlanner.recordStandbyNamesForPromotion(names)
        } catch {
            log.debug("could not set synchronous_standby_names on this replica in preparation for promotion: \(error)")
        }
    }

    // MARK: Starting a primary

    /// Sets `synchronous_standby_names` before a primary starts, so that its first commits meet the guarantee of
    /// `/sync`. In priority mode commits wait for all listed standbys, and in quorum mode for the number of listed
    /// standbys minus the quorum.
    ///
    /// During a DCS outage `/sync` is unknown, so the primary keeps the value that it had when it stopped.
    func prepareForPrimaryStart(isolation: isolated any Actor = #isolation) async {
        guard let state = cluster.current else { return }
        guard settings.managesSynchronousStandbys else {
            // The first commits wait for no standby, so a key from an earlier synchronous period becomes false.
            if !state.sync.isEmpty, lease.isValid { _ = await writeSyncKey(.none, ifVersion: state.sync.version) }
            return
        }
        let names =
            await rewriteSyncKeyToBlockDelayedWrites(state.sync).map(requiredStandbyNames)
            ?? standbyNamesOfAllCandidates(in: state)
        do throws(JobFailure) {
            try await synchronous.setSynchronousNames(.managedByAgent(names.settingValue), by: now + Timeouts.query)
        } catch { log.error("could not set synchronous_standby_names before starting as primary: \(error)") }
    }

    /// Rewrites `/sync` to change its version, so that any delayed write from this or a previous agent process fails.
    /// Such a write could wrongly list a standby as synchronous. Returns the key's content, or nil if the DCS does not
    /// respond.
    private func rewriteSyncKeyToBlockDelayedWrites(_ read: SyncState, isolation: isolated any Actor = #isolation) async
        -> SyncState?
    {
        var current = read
        for _ in 0..<3 {
            // In maintenance mode, a primary without a lease leaves an empty `/sync` unchanged. Its name in the key could prevent
            // the promotion of other members.
            if current.isEmpty, !lease.isValid { return current }
            var state = current.isEmpty ? SyncState(leader: me, standbys: []) : current.unversioned
            // A ``SyncFallback`` remains valid if no member can confirm a commit.
            if state.leader != me || !requiredStandbyNames(for: state).isPlaceholder { state.fallback = nil }
            switch await writeSyncKey(state, ifVersion: current.version) {
            case .written: return state
            case .conflict:
                guard let newest = try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) else { return nil }
                current = newest.sync
            case .unknown: return nil
            }
        }
        return nil
    }

    private func requiredStandbyNames(for sync: SyncState) -> SynchronousNames {
        let listed = sync.leader?.matches(me) == true ? sync.standbys : []
        return listed.count <= sync.quorum || listed.isEmpty
            ? .withoutStandby(settings) : .first(listed.count - sync.quorum, of: listed)
    }

    /// Returns a `synchronous_standby_names` value that waits for every member that `/sync` lists or might list. It is the
    /// fallback if `/sync` could not be rewritten.
    private func standbyNamesOfAllCandidates(in state: Cluster) -> SynchronousNames {
        let others = state.members.filter { $0.name != me && $0.tags.canBeSynchronous }
        let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: config.local.site)
        if settings.isSynchronousModeStrict, !others.contains(where: { policy.allows($0.site) }),
            state.sync.standbys.isEmpty
        {
            return .withoutStandby(settings)
        }
        let listed = state.sync.fallback?.standbys ?? state.sync.standbys
        let unlisted = others.map(\.name).filter { !listed.contains(where: $0.matches) }
        return .waitingForAll(of: listed.filter { !$0.matches(me) } + unlisted)
    }
}

extension SynchronousReplication.SyncWriteReason {
    fileprivate func logMessage(me: MemberName, from old: SyncState, to new: SyncState) -> String {
        func list(_ state: SyncState) -> String { "[" + state.standbys.map { "'\($0)'" }.joined(separator: ", ") + "]" }
        switch self {
        case .synchronousModeEnabled: return "Enabled synchronous replication"
        case .synchronousModeDisabled: return "Disabled synchronous replication"
        case .syncKeyNamesOtherLeader(let other):
            return "Inconsistent state of /sync key detected, leader = \(other) doesn't match \(me), "
                + "updating synchronous replication key"
        case .syncKeyDiffersFromPostgres:
            return "Inconsistent state between synchronous_standby_names = \(list(new)) and /sync = \(list(old)) key "
                + "detected, updating synchronous replication key..."
        case .invalidatingPendingWrite where old.standbys == new.standbys && old.quorum == new.quorum:
            return "rewriting the /sync key so that an earlier, unconfirmed write cannot take effect later"
        case .quorumTransition:
            return "Setting leader to \(me), quorum to \(new.quorum) of \(new.standbys.count) "
                + "(\(new.standbys.map(\.text).joined(separator: ", ")))"
        case .removingStandby, .invalidatingPendingWrite:
            return "Updating synchronous privilege temporarily from \(list(old)) to \(list(new))"
        case .standbyCaughtUp: return "Synchronous standby status assigned to \(list(new))"
        }
    }
}
