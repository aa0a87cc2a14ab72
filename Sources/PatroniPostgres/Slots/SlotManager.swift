// Reconciles replication slots in every cycle, and copies missing logical slots from the primary.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

@PostgresActor
final class SlotManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let scripts: ScriptRunner
    private let changes: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let log: Logger
    private let controller: PostmasterController
    private let verifier: LogicalSlotVerifier
    private let worker: LogicalSlotWorker
    private let walFetcher: SlotWALFetcher

    /// The LSN of each slot at the last reconciliation.
    private(set) var slotLSNs: [String: LSN] = [:]
    /// The logical slots that this replica has to copy from the primary.
    private(set) var logicalSlotsToCopy: [String] = []
    /// The reason why each desired slot is missing or unusable, keyed by slot name.
    private(set) var problemsBySlotName: [String: SlotProblem] = [:]
    /// See ``ServerObservation/slotsWithoutPosition``.
    private(set) var slotsWithoutPosition: [String] = []
    /// See ``ServerDiagnosticConditions/failoverSlots``.
    private(set) var failoverSlots: [String] = []
    /// The failover slots that PostgreSQL has synchronized to this replica.
    private var synchronizedSlots: [String] = []
    /// The permanent logical slots of this member. A slot is copied only if it matches its definition here (HA-274).
    private var configuredLogicalSlots: [String: LogicalSlot] = [:]
    private var unmanagedSlots = UnmanagedSlots()
    private var history = LogicalSlotHistory()
    private var consumers = DivergedConsumerDetector()
    /// The errors in the slot configuration that have already been logged (HA-286, HA-287).
    private var loggedConfigurationErrors: [String] = []
    /// The failures of the last reconciliation. A failure that persists is logged once.
    private var loggedFailures: Set<String> = []

    init(_ base: BaseComponents, controller: PostmasterController, verifier: LogicalSlotVerifier) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        scripts = base.scripts
        changes = base.cycleTrigger
        time = base.time
        log = base.log
        self.controller = controller
        self.verifier = verifier
        walFetcher = SlotWALFetcher(base)
        worker = LogicalSlotWorker(time: base.time) { [connections, time] database throws(SQLError) in
            try await connections.openSuperuserConnection(database: database, by: time.now + .seconds(30))
        }
    }

    /// See ``ServerDiagnosticConditions/permanentLogicalSlots``.
    var permanentLogicalSlots: [String: Bool] {
        Dictionary(uniqueKeysWithValues: configuredLogicalSlots.keys.map { ($0, problemsBySlotName[$0] == nil) })
    }

    // MARK: reconciling

    func reconcileSlots(_ desired: SlotRequirements, by deadline: Moment) async {
        let plan = DesiredSlots.compute(
            for: desired.me, tags: desired.tags, isLeader: desired.isLeader, cluster: desired.cluster,
            settings: desired.settings)
        for error in plan.warnings where !loggedConfigurationErrors.contains(error) { log.error("\(error)") }
        loggedConfigurationErrors = plan.warnings
        do throws(SQLError) {
            let round = try await connections.withMaintenanceConnection(by: deadline) { connection throws(SQLError) in
                try await SlotReconciler.reconcile(
                    plan, ignored: IgnoredSlots(desired.cluster, citusDatabase: instance.settings.citus?.database),
                    // Until the DCS has a configuration, `ignore_slots` is unknown, so slots are kept as in maintenance mode.
                    isPaused: desired.settings.isPaused || desired.cluster.configuration == nil,
                    mayCleanHorizons: desired.mayDropSlotsHoldingBackVacuum, connection, by: deadline,
                    pollingWith: connections.restAPIInspector, worker: worker,
                    spare: { await self.reviewUnmanagedSlots($0, plan, desired) },
                    updateHistory: { await self.updateHistory(with: $0, isPrimary: $1, plan, desired) })
            }
            slotLSNs = round.slotLSNs
            synchronizedSlots = round.existing.filter { !round.isPrimary && $0.isFailover && !$0.isActive }.map(\.name)
                .filter { !round.staleFailoverSlots.contains($0) }
            // Publish a change immediately, so that the replicas record it before a failover.
            if exchange(&slotsWithoutPosition, with: round.slotsWithoutPosition) != slotsWithoutPosition {
                changes.yield()
            }
            let updated = try? await connections.withMaintenanceConnection(by: deadline) {
                connection throws(SQLError) in
                try await consumers.updated(after: round, ServerFiles(instance.settings), connection, by: deadline)
            }
            consumers = updated ?? consumers
            report(round)
            let missing = (round.slotsToCopy + (await repairSlotsMissingWAL(round, desired, by: deadline))).sorted()
            // Start a new HA cycle immediately if a slot was created, because other members are waiting for it. Do the
            // same if the list of slots to copy has changed. Do not start a cycle for an advanced slot, because slots
            // advance constantly.
            if round.hasCreatedSlot || missing != logicalSlotsToCopy { changes.yield() }
            logicalSlotsToCopy = missing
            configuredLogicalSlots = plan.logical
            await verifier.verify(round, desired, by: deadline)
            if let remote = desired.settings.standbyCluster {
                try await dropFailoverSlots(round.staleFailoverSlots, ifPromoted: remote, desired, by: deadline)
            } else if desired.mayDropSlotsHoldingBackVacuum {
                await dropLeftoverFailoverSlots(round.staleFailoverSlots, desired, by: deadline)
            }
            let reportsAll = desired.settings.managesSynchronizedStandbySlots
            failoverSlots =
                reportsAll || round.existing.contains { $0.isFailover && plan.logical[$0.name] != nil }
                ? try await readFailoverSlots(by: deadline).filter { reportsAll || plan.logical[$0] != nil } : []
        } catch { log.warning("could not synchronize replication slots: \(error)") }
        if await writer.setHotStandbyFeedback(isEnforced: plan.needsHotStandbyFeedback) {
            await scripts.didReload(as: instance.memberRole)
        }
    }

    /// The file is read in every pass, because a clone, a rewind or a restore replaces it. If it cannot be read or
    /// written, no logical slot is created in this pass.
    private func updateHistory(
        with existing: [ExistingSlot], isPrimary: Bool, _ plan: DesiredSlots, _ desired: SlotRequirements
    ) async -> Set<String> {
        guard desired.cluster.configuration != nil else {
            history = LogicalSlotHistory()
            return []
        }
        let configured = PermanentSlots.logicalNames(in: desired.cluster)
        let (file, pid) = (SlotHistoryFile(dataDirectory: instance.settings.dataDirectory), tracker.postmaster?.pid)
        let updated = await offPool { [history] in
            try? file.update(history, configured: configured) {
                $0.update(
                    existing: existing, desired: plan, cluster: desired.cluster,
                    isStandbyCluster: desired.settings.isStandbyCluster, primaryPID: isPrimary ? pid : nil)
            }
        }
        history = updated ?? LogicalSlotHistory()
        return updated?.names ?? configured
    }

    /// A promotion drops a synchronized slot that is still temporary. The JSON columns exist since PostgreSQL 17.
    private func readFailoverSlots(by deadline: Moment) async throws(SQLError) -> [String] {
        try await connections.withMaintenanceConnection(by: deadline) { connection throws(SQLError) in
            try await connection.query(
                """
                SELECT slot_name FROM pg_catalog.pg_replication_slots AS slot, pg_catalog.to_jsonb(slot) AS fields
                WHERE NOT temporary AND fields->>'failover' = 'true' AND fields->>'invalidation_reason' IS NULL
                 AND (fields->>'synced' = 'true' OR NOT pg_catalog.pg_is_in_recovery())
                ORDER BY 1
                """, by: deadline
            ).compactMap { $0[0] }
        }
    }

    /// Updates the grace periods of slots that are not in `plan`, and returns the names of those that must not be dropped yet.
    private func reviewUnmanagedSlots(
        _ slots: [ExistingSlot], _ plan: DesiredSlots, _ desired: SlotRequirements
    ) -> Set<String> {
        let names = Set(slots.map(\.name))
        if desired.settings.isPaused { unmanagedSlots.enterMaintenanceMode() }
        guard !desired.settings.isPaused, desired.cluster.configuration != nil, let postmaster = tracker.postmaster
        else { return names }
        // Holding the lock is not enough. If the holder's promotion fails, this server can become the primary again.
        let leaderRole = desired.cluster.leaderMember?.role
        let server = UnmanagedSlots.Server(
            postmasterPID: postmaster.pid, version: instance.version ?? 0,
            isFollower: !desired.isLeader && (leaderRole == .primary || leaderRole == .standbyLeader),
            isNewStandbyLeader: desired.isLeader && desired.settings.isStandbyCluster && !writer.wasServerFoundRunning)
        let review = unmanagedSlots.review(slots, desired: plan, on: server, grace: desired.settings.ttl, at: time.now)
        for warning in review.warnings { log.warning("\(warning)") }
        // After a warning about an unmanaged slot, start a new HA cycle immediately, because that cycle might drop the
        // slot.
        if !review.warnings.isEmpty { changes.yield() }
        return names.subtracting(review.droppableSlots)
    }

    /// Logs dropped slots and new failures, and records the problems for the status page.
    private func report(_ round: SlotReconciliationResult) {
        for case .drop(let slot, let reason) in round.performedActions {
            log.warning("dropped replication slot \"\(slot)\": \(reason.rawValue)")
        }
        let remedy =
            walFetcher.failure == nil
            ? "the agent will fetch it from the primary"
            : "the slot will be copied again after it has advanced on the primary"
        let stale = "requires WAL that is missing on this member; \(remedy)"
        var problems = consumers.problemsBySlotName
        for slot in round.slotsMissingWAL { problems[slot] = SlotProblem(stale) }
        let failures = round.failures + consumers.warnings + problems.map { "logical slot \"\($0.key)\" \($0.value)" }
        for failure in failures where !loggedFailures.contains(failure) {
            log.warning("replication slots: \(failure)")
        }
        loggedFailures = Set(failures)
        problemsBySlotName = round.problemsBySlotName
        for slot in round.slotsToCopy {
            problemsBySlotName[slot] = SlotProblem("has not been copied from the primary yet")
        }
        problemsBySlotName.merge(problems) { $1 }
    }

    /// Fetches the missing WAL from the leader. If that fails, returns the slots that would work if copied again. Other
    /// slots are not copied, because copying requires a PostgreSQL restart.
    private func repairSlotsMissingWAL(
        _ round: SlotReconciliationResult, _ desired: SlotRequirements, by deadline: Moment
    )
        async -> [String]
    {
        guard !round.slotsMissingWAL.isEmpty, let leader = desired.cluster.leaderMember?.endpoint,
            let server = try? await instance.server()
        else {
            walFetcher.cancel()
            return []
        }
        if let missing = round.missingWAL {
            walFetcher.fetch(missing, from: leader, for: server)
            if walFetcher.failure == nil { return [] }
        }
        do throws(SQLError) {
            return try await LogicalSlotStateFiles.usableSlots(
                round.slotsMissingWAL, withWALFrom: round.oldestWAL ?? .zero, on: leader, server, by: deadline,
                time: time)
        } catch {
            log.warning("could not query the leader's logical slots to copy them to this replica: \(error)")
            return []
        }
    }

    /// Drops the failover slots left over from this server's time as the primary. They would block PostgreSQL from
    /// synchronizing the leader's slots of the same names.
    private func dropLeftoverFailoverSlots(_ names: [String], _ desired: SlotRequirements, by deadline: Moment) async {
        guard !names.isEmpty, let leader = desired.cluster.leaderMember, leader.name != instance.name,
            let endpoint = leader.endpoint, let server = try? await instance.server()
        else { return }
        do throws(SQLError) {
            let dropped = try await SlotReconciler.dropStaleFailoverSlots(
                names, resyncedFrom: endpoint, server, connections.maintenanceConnection(by: deadline), by: deadline,
                time: time)
            for slot in dropped {
                log.warning(
                    """
                    dropped failover slot "\(slot)" because it was left over from when this server was the primary and \
                    would block slot synchronization from "\(leader.name)"
                    """
                )
            }
        } catch {
            log.warning(
                """
                could not check for leftover failover slots that would block slot synchronization from \
                "\(leader.name)": \(error)
                """)
        }
    }

    /// Drops the failover slots of a demoted cluster once their consumers have a primary at the other site. Until then, this
    /// cluster might be promoted again.
    private func dropFailoverSlots(
        _ names: [String], ifPromoted remote: StandbyClusterSource, _ desired: SlotRequirements, by deadline: Moment
    ) async throws(SQLError) {
        guard !names.isEmpty, !desired.settings.isPaused, let address = ServerAddress(remote),
            await SourceSurvey.run(
                on: address, expecting: desired.cluster.systemIdentifier, instance.settings, by: deadline - .seconds(1),
                time: time
            ).primary != nil
        else { return }
        let connection = try await connections.maintenanceConnection(by: deadline)
        for slot in try await SlotReconciler.dropUnsynchronizedSlots(names, connection, by: deadline) {
            log.warning("dropped failover slot \"\(slot)\" because the primary has moved to the other site")
        }
    }

    /// The synchronized slots that would retain WAL without a limit, because PostgreSQL does not synchronize from a standby
    /// leader. It does not allow dropping them either, so their removal requires a restart.
    func abandonedSlots(following upstream: Upstream) -> [String] {
        instance.cluster.isStandbyCluster && upstream.member?.role == .standbyLeader ? synchronizedSlots : []
    }

    /// PostgreSQL must be stopped. It deletes a slot directory with the suffix `.tmp` at its next start.
    func removeAbandonedSlots(following upstream: Upstream) async {
        let directory = instance.settings.dataDirectory.appending("pg_replslot")
        for name in abandonedSlots(following: upstream) {
            log.warning("removing failover slot \"\(name)\", which cannot be synchronized from a standby leader")
            do throws(FileError) {
                try await offPool { () throws(FileError) in
                    try DurableFile.move(directory.appending(name), to: directory.appending(name + ".tmp"))
                }
            } catch { log.error("\(error)") }
        }
        synchronizedSlots = []
    }

    // MARK: copying

    func copySlots(_ names: [String], from leader: Member, following upstream: Upstream) async throws(JobFailure) {
        guard let endpoint = leader.endpoint else {
            throw JobFailure("member \"\(leader.name)\" has not published its connection address")
        }
        let server = try await instance.server()
        var copy: LogicalSlotStateFiles
        do throws(SQLError) {
            copy = try await LogicalSlotStateFiles.read(
                names, from: endpoint, server, by: time.now + .seconds(10), time: time)
        } catch { throw JobFailure("could not read the logical slots of \"\(leader.name)\": \(error)") }
        logicalSlotsToCopy = []
        copy.slots.removeAll { slot in
            let configured = configuredLogicalSlots[slot.name]
            let matches = configured?.database == slot.database && configured?.plugin == slot.plugin
            if !matches {
                log.warning(
                    """
                    not copying logical slot "\(slot.name)" from "\(leader.name)": its database or plugin differs \
                    from the configuration
                    """
                )
            }
            return !matches
        }
        if copy.slots.isEmpty {
            throw JobFailure("none of the logical slots to copy is available on \"\(leader.name)\"")
        }
        try await controller.stop(.fast, by: nil)
        await scripts.didStop(as: .replica)
        let (directory, slots) = (instance.settings.dataDirectory, copy)
        do throws(FileError) {
            try await offPool { () throws(FileError) in try slots.write(dataDirectory: directory) }
        } catch { log.error("could not write the copied logical slots to the data directory: \(error)") }
        verifier.markUnverified(names)
        do throws(JobFailure) {
            try await controller.start(.standby(upstream), timeout: instance.settings.startTimeout)
        } catch {
            guard !tracker.isRunning, !JobToken.current.isCancelled else { throw error }
            // Remove the copied slots and start again, because a running replica without those slots is better than a
            // stopped replica.
            log.error("could not start PostgreSQL with the copied logical slots, retrying without them: \(error)")
            await offPool { () -> Void in slots.remove(dataDirectory: directory) }
            try await controller.start(.standby(upstream), timeout: instance.settings.startTimeout)
        }
    }
}

extension SlotManager: SlotManaging {}
