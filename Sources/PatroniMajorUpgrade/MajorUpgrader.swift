// Performs the steps of a major upgrade on this member.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import PatroniWALRecovery
import SystemPackage

/// Performs the steps of a major upgrade and keeps their state. The old cluster stays intact until
/// ``activateStagedData()`` is called.
@PostgresActor
package final class MajorUpgrader {
    /// The state of one attempt. It is discarded when the attempt is completed or rolled back.
    private struct Attempt {
        var lastRehearsal: (request: UpgradeRequest, settings: PostgresSettings, at: Moment)?
        var preparedPgUpgrade: PreparedPgUpgrade?
        var newClusterIdentifier: SystemIdentifier?
        /// Why the converted cluster could not be activated or removed.
        var failure: String?
        /// Whether the old data might hold commits that no other member has, or nil until that has been checked.
        var hasUnreplicatedCommits: Bool?
    }

    /// How long a successful rehearsal (a trial upgrade of a schema-only copy) stays valid. `patronictl upgrade` runs
    /// the rehearsal first, and the leader does not repeat it within this time.
    private static let rehearsalValidity: Duration = .seconds(120)

    /// The preparation copies only the schema. pg_upgrade itself has no timeout, and `upgrade --abort` interrupts it.
    private static let preparationTimeout: Duration = .seconds(6 * 3600)

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let lostWAL: LostWALKeeper
    private let consumerDrain: ConsumerDrain
    package nonisolated let linker: any ReplicaLinking

    private var attempt = Attempt()
    /// Whether a rehearsal, the preparation or a cleanup is using the rehearsal directories.
    private var areRehearsalDirectoriesInUse = false
    package private(set) var hasOldClusterCopyToDelete = false

    package init(_ base: BaseComponents, lostWAL: LostWALKeeper) {
        (instance, tracker, connections, writer) = (base.instance, base.tracker, base.connections, base.writer)
        (time, log, consumerDrain, self.lostWAL) = (base.time, base.log, base.consumerDrain, lostWAL)
        linker = ReplicaLinker(base)
    }

    package var stagedClusterIdentifier: SystemIdentifier? { attempt.newClusterIdentifier }

    package var dataDirectoryObstacle: String? {
        attempt.newClusterIdentifier.map { _ in attempt.failure ?? "a major upgrade is being completed" }
    }

    private func readLayout() async -> UpgradeLayout {
        await offPool { [data = instance.settings.dataDirectory] in UpgradeLayout(dataDirectory: data) }
    }

    private func readUpgradeContext(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure)
        -> UpgradeContext
    {
        var facts = try await UpgradeFacts.read(connections.maintenanceConnectionString, by: deadline, time: time)
        await facts.removeConsumedSlots(
            of: instance, using: connections.maintenanceConnectionString, by: deadline, time: time)
        guard facts.version < request.version else {
            throw JobFailure("this member is already running PostgreSQL \(facts.version)")
        }
        return UpgradeContext(
            configuration: MemberConfiguration(server: try await instance.server(), layout: await readLayout()),
            facts: facts, oldBinaries: await instance.binaries.withResolvedDirectory(),
            newBinaries: try await instance.binaries.targetBinaries(of: request, from: facts.version, by: deadline),
            newVersion: request.version, time: time)
    }

    /// Waits for exclusive use of the rehearsal directories. An earlier rehearsal might still be using them, even if
    /// the client that requested it has disconnected.
    private func acquireRehearsalDirectories(by deadline: Moment) async throws(JobFailure) {
        while areRehearsalDirectoriesInUse {
            if Task.isCancelled || time.now >= deadline {
                throw JobFailure("another upgrade rehearsal is still running")
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        areRehearsalDirectoriesInUse = true
    }

    /// Resets the upgrade attempt, and clears the cached PostgreSQL version and all state that depends on it.
    private func endAttempt() {
        instance.invalidateVersion()
        writer.discardVersionDependentState()
        attempt = Attempt()
    }

    // MARK: Upgrading the primary

    package func check(_ plan: MajorUpgrade, asLeader: Bool, _: MemberBackupSettings) async -> PrecheckReport {
        let (request, deadline) = (plan.request, time.now + UpgradeRequest.rehearsalTimeout)
        do throws(JobFailure) { try await acquireRehearsalDirectories(by: deadline) } catch {
            return PrecheckReport(blockedBy: error.explanation)
        }
        defer { areRehearsalDirectoriesInUse = false }
        attempt.lastRehearsal = nil
        var report = PrecheckReport()
        let rehearsedSettings = instance.settings
        do throws(JobFailure) {
            let subject = try await readUpgradeContext(request, by: deadline)
            report.oldVersion = subject.facts.version
            report.replicationClientNames = subject.facts.physicalReceiverNames
            report.binDirectory = subject.newBinaries.binDirectory.string
            let directory = subject.newBinaries.binDirectory
            report.addFinding(.ok, "found PostgreSQL \(request.version) binaries in \"\(directory)\"")
            try await subject.checkPreconditions(&report, by: deadline)
            if report.hasPassed {
                try await UpgradeRehearsal(context: subject, connectionString: connections.maintenanceConnectionString)
                    .run(
                        &report, by: deadline)
            }
            if report.hasPassed, subject.facts.isPrimary {
                attempt.lastRehearsal = (request, rehearsedSettings, time.now)
            }
        } catch { report.addFinding(.blocking, error.explanation) }
        return report
    }

    package func stage(
        _ plan: MajorUpgrade, timeline: Timeline, _: MemberBackupSettings,
        progress: @escaping @Sendable (String) -> Void
    ) async throws(JobFailure) -> (timeline: Timeline, summary: String?) {
        let (request, deadline) = (plan.request, time.now + Self.preparationTimeout)
        try await acquireRehearsalDirectories(by: deadline)
        let last = attempt.lastRehearsal.take()
        attempt.preparedPgUpgrade = nil
        defer { areRehearsalDirectoriesInUse = false }
        let subject = try await readUpgradeContext(request, by: deadline)
        try await subject.configuration.layout.rollBack(time: time)
        var report = PrecheckReport()
        try await subject.checkPreconditions(&report, by: deadline)
        let isRehearsed = last.map {
            $0.request == request && $0.settings == instance.settings && time.now - $0.at < Self.rehearsalValidity
        }
        if report.hasPassed, isRehearsed != true {
            try await UpgradeRehearsal(context: subject, connectionString: connections.maintenanceConnectionString).run(
                &report, by: deadline)
        }
        if let obstacle = report.firstBlockingProblem { throw JobFailure(obstacle) }
        let prepared = try await PreparedPgUpgrade(
            subject, in: subject.configuration.layout, firstTimeline: timeline, by: deadline)
        attempt.preparedPgUpgrade = prepared
        return (prepared.timeline.number, nil)
    }

    package func prepareStop() {}

    package func convert(_ plan: MajorUpgrade) async throws(JobFailure) -> MajorUpgrade {
        guard let conversion = attempt.preparedPgUpgrade.take() else {
            throw JobFailure("the upgrade has not been prepared")
        }
        guard conversion.context.configuration.server.settings == instance.settings else {
            throw JobFailure("the PostgreSQL configuration has changed since the upgrade rehearsal")
        }
        if let refusal = JobToken.current.reasonToAbort(at: time.now) { throw JobFailure(refusal) }
        // Suspend the search for a postmaster, so that the agent does not mistake the servers that pg_upgrade starts
        // for the member's server.
        return try await tracker.withDiscoverySuspended { () async throws(JobFailure) -> MajorUpgrade in
            let result: PgUpgradeResult
            let slots = conversion.context.facts.version < 17 ? consumerDrain.slots : nil
            do throws(JobFailure) {
                result = try await conversion.run(migrating: slots, for: plan.linking, by: .distantFuture).result
            } catch {
                // Roll back, because an interrupted pg_upgrade leaves its server running.
                try? await conversion.layout.rollBack(time: time)
                throw error
            }
            attempt.newClusterIdentifier = result.newSystemIdentifier
            let subject = conversion.context
            var advice =
                conversion.omittedSettingWarnings + subject.facts.postUpgradeTasks(conversion.capabilities)
                + result.postUpgradeAdvice
            if let warning = await subject.debianRegistrationWarning() { advice.append(warning) }
            advice.append(
                "the pg_upgrade logs and scripts are in \"\(conversion.layout.reportDirectory)\" on \(instance.name)")
            for text in advice { log.warning("\(plan.title): \(text)") }
            var committed = plan.activatingDatabase(result.newSystemIdentifier, insteadOf: result.oldSystemIdentifier)
            (committed.oldTimeline, committed.postUpgradeAdvice) = (result.oldTimeline, advice)
            committed.linking = result.linking
            return committed
        }
    }

    package func stagingState() async -> StagingState {
        if let identifier = attempt.newClusterIdentifier { return .converted(identifier) }
        if attempt.preparedPgUpgrade != nil { return .prepared }
        let layout = await readLayout()
        return await offPool { FileReading.exists(layout.workspace.path) } ? .incomplete : .empty
    }

    package func activateStagedData() async throws(JobFailure) {
        let (layout, current) = (await readLayout(), instance.binaries.binDirectory)
        do throws(JobFailure) {
            let found = try await runFileOperation { () throws(FileError) -> (UpgradedClusterMarker, FilePath)? in
                guard let database = UpgradedClusterMarker.read(in: layout) else { return nil }
                return (database, try database.swapIntoPlace(in: layout, binaries: current))
            }
            endAttempt()
            guard let (database, old) = found else { return }
            hasOldClusterCopyToDelete = database.oldDataDeletionScope == .everything
            switch database.oldDataDeletionScope {
            case .everything:
                log.info("keeping the old data directory as \"\(old)\" until an up-to-date replica exists")
            case .tablespacesOnly:
                log.warning(
                    "the old data directory \"\(old)\" is no longer usable and must never be started. HINT: You can delete it."
                )
            case nil: log.warning("keeping the old data directory as \"\(old)\" until you delete it")
            }
        } catch {
            let failure = "could not replace the data directory with the upgraded cluster: \(error)"
            attempt.failure = failure
            throw JobFailure(failure)
        }
    }

    package func discardStagedData() async throws(JobFailure) {
        try await acquireRehearsalDirectories(by: .distantFuture)
        defer { areRehearsalDirectoriesInUse = false }
        try await rollBack(mightHaveRunPgUpgrade: attempt.newClusterIdentifier != nil)
    }

    /// pg_upgrade might have left a server running, which the agent must not adopt. In any other case, the member's own
    /// server can be running or starting, and must stay visible to the HA loop.
    private func rollBack(mightHaveRunPgUpgrade: Bool) async throws(JobFailure) {
        let hidesServers = mightHaveRunPgUpgrade && !tracker.isRunning
        try await tracker.withDiscoverySuspended(if: hidesServers) { () async throws(JobFailure) in
            let layout = await readLayout()
            attempt.preparedPgUpgrade = nil
            do throws(JobFailure) { try await layout.rollBack(time: time) } catch {
                attempt.failure = "could not roll back the upgrade: \(error)"
                attempt.newClusterIdentifier = await offPool {
                    UpgradedClusterMarker.read(in: layout)?.systemIdentifier
                }
                throw error
            }
            if hidesServers { endAttempt() }
            attempt.newClusterIdentifier = nil
        }
    }

    package func recoverAfterAgentExit() async {
        let layout = await readLayout()
        let (hasWorkspace, converted, retired) = await offPool {
            (
                FileReading.exists(layout.workspace.path), UpgradedClusterMarker.read(in: layout),
                PendingOldDataDeletion.read(in: layout)
            )
        }
        (attempt.newClusterIdentifier, hasOldClusterCopyToDelete) = (
            converted?.systemIdentifier, retired?.scope == .everything
        )
        // The cleanup runs in the background, so that it cannot delay the renewal of a running primary's lease.
        areRehearsalDirectoriesInUse = true
        Task {
            do throws(JobFailure) {
                try await UpgradeRehearsal.removeRehearsalFiles(layout.rehearsalLayout, time: time)
            } catch {
                log.warning("could not remove the files of an interrupted upgrade rehearsal: \(error)")
            }
            areRehearsalDirectoriesInUse = false
        }
        guard hasWorkspace, converted == nil else { return }
        log.warning("removing the files of an interrupted upgrade")
        do throws(JobFailure) { try await rollBack(mightHaveRunPgUpgrade: true) } catch { log.error("\(error)") }
    }

    /// A failure of ANALYZE does not fail the upgrade, because missing statistics only make queries slow.
    package func complete(_ plan: MajorUpgrade) async -> MajorUpgrade {
        var plan = plan
        await deleteOldClusterData(.tablespacesOnly)
        let login = connections.maintenanceConnectionString
        do throws(JobFailure) { try await instance.binaries.analyze(login, by: .distantFuture) } catch {
            let advice = Finding(
                .notice, "could not collect optimizer statistics: \(error)",
                hint: "Run \"vacuumdb --all --analyze-in-stages\".")
            log.error("\(advice.text)")
            plan.postUpgradeAdvice = (plan.postUpgradeAdvice ?? []) + [advice.text]
        }
        return plan
    }

    // MARK: Upgrading a replica

    package func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath? {
        // Use version 0 if the old binaries cannot be run, because they might have been removed already.
        let current = await instance.binaries.majorVersion(by: deadline) ?? 0
        if current >= request.version { return nil }
        return try await instance.binaries.targetBinaries(of: request, from: current, by: deadline).binDirectory
    }

    package func useBinaries(in directory: FilePath) async throws(JobFailure) {
        let (data, current) = (instance.settings.dataDirectory, instance.binaries.binDirectory)
        try await runFileOperation { () throws(FileError) in
            try BinDirectoryOverride.write(directory, insteadOf: current, for: data)
        }
        endAttempt()
    }

    package func stageBaseBackup(of leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion)
        async throws(JobFailure) -> Bool
    {
        try await stageReplica(of: leader, plan) { replica, address, identifier throws(JobFailure) in
            let hasCommits = try await preserveUnreplicatedCommits(replica, address, plan)
            return try await replica.stageBaseBackup(
                of: address, expecting: identifier, hasUnreplicatedCommits: hasCommits, deletion: deletion)
        }
    }

    package func stageLinkedData(of leader: Member, _ plan: MajorUpgrade, _ bundle: UpgradeBundle)
        async throws(JobFailure)
    {
        _ = try await stageReplica(of: leader, plan) { replica, address, identifier throws(JobFailure) in
            try await LinkedReplica(replica: replica, leader: address, bundle: bundle)
                .stage(as: identifier, oldBinaries: instance.binaries)
            return true
        }
    }

    /// `stage` returns whether it has staged the upgraded cluster. After an error, the staged files are removed.
    private func stageReplica(
        of leader: Member, _ plan: MajorUpgrade,
        _ stage: @PostgresActor (ReplicaUpgrade, ServerAddress, SystemIdentifier) async throws(JobFailure) -> Bool
    ) async throws(JobFailure) -> Bool {
        guard let address = leader.endpoint.map(ServerAddress.init), let identifier = plan.newSystemIdentifier else {
            throw JobFailure("leader \"\(leader.name)\" has not published its connection address")
        }
        let (server, layout) = (try await instance.server(), await readLayout())
        let replica = ReplicaUpgrade(
            configuration: MemberConfiguration(server: server, layout: layout),
            newBinaries: try await instance.binaries.targetBinaries(
                of: plan.request, from: server.version / 10000, by: time.now + .seconds(60)),
            newVersion: plan.targetVersion,
            isStrictlySynchronous: instance.cluster.isSynchronous && instance.cluster.isSynchronousModeStrict,
            logger: log, time: time)
        try await discardStagedData()
        do throws(JobFailure) { guard try await stage(replica, address, identifier) else { return false } } catch {
            try? await layout.rollBack(time: time)
            throw error
        }
        attempt.newClusterIdentifier = identifier
        return true
    }

    /// Preserves the WAL of commits that the leader never received, once per attempt. Returns whether such commits might exist.
    private func preserveUnreplicatedCommits(
        _ replica: ReplicaUpgrade, _ leader: ServerAddress, _ plan: MajorUpgrade
    ) async throws(JobFailure) -> Bool {
        if let cached = attempt.hasUnreplicatedCommits { return cached }
        var hasCommits = true
        if let last = plan.oldTimeline,
            let control = try? await instance.controlDataReader.read(by: time.now + .seconds(10))
        {
            let tail = try await replica.preserveUnreplicatedCommits(control, comparedWith: leader, lastTimeline: last)
            hasCommits = tail.map { $0.lossSummary?.isEmpty != true || !$0.problems.isEmpty } ?? false
            if let tail { lostWAL.retainIfUnwritten(tail) }
            if let tail, hasCommits { log.warning("\(tail.summary). HINT: Run \"patronictl lost\" for details.") }
        } else {
            log.warning(
                """
                could not determine whether this member's old data directory contains commits that are missing on the \
                upgraded primary
                """)
        }
        attempt.hasUnreplicatedCommits = hasCommits
        return hasCommits
    }

    package func deletePreUpgradeData() async {
        guard hasOldClusterCopyToDelete else { return }
        hasOldClusterCopyToDelete = false
        await deleteOldClusterData(.everything)
    }

    private func deleteOldClusterData(_ disposal: PendingOldDataDeletion.DeletionScope) async {
        let layout = await readLayout()
        guard let retired = await offPool({ PendingOldDataDeletion.read(in: layout) }), retired.scope == disposal else {
            return
        }
        do throws(JobFailure) { try await retired.deleteOldData(in: layout) } catch { return log.warning("\(error)") }
        if disposal == .everything { log.info("deleted the old data directory \"\(retired.path)\"") }
    }
}

extension MajorUpgrader: MajorUpgrading, UpgradeStateReporting {}
