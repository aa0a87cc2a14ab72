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

/// Owns the state between the steps of an upgrade. The old cluster is intact until ``activateUpgradedCluster()``.
@PostgresActor
package final class MajorUpgrader {
    /// The state of one attempt. It is discarded when the attempt is completed or rolled back.
    private struct Attempt {
        var rehearsed: (request: UpgradeRequest, settings: PostgresSettings, at: Moment)?
        var prepared: Conversion?
        var converted: SystemIdentifier?
        /// Why the converted cluster could not be activated or removed.
        var failure: String?
        /// Whether the old data might hold commits that no other member has, or nil until that has been checked.
        var hasUnreplicatedCommits: Bool?
    }

    /// `patronictl upgrade` runs the rehearsal first, so the leader does not repeat a rehearsal that is more recent than this.
    private static let rehearsalValidity: Duration = .seconds(120)

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let lostWAL: LostWALKeeper

    private var attempt = Attempt()
    /// Whether a rehearsal, the preparation or a cleanup is using the rehearsal directories.
    private var isRehearsing = false
    package private(set) var hasRetiredCopy = false

    package init(_ base: BaseComponents, lostWAL: LostWALKeeper) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        log = base.log
        self.lostWAL = lostWAL
    }

    package var convertedCluster: SystemIdentifier? { attempt.converted }

    package var dataDirectoryObstacle: String? {
        attempt.converted.map { _ in attempt.failure ?? "a major upgrade is being completed" }
    }

    private func readLayout() async -> UpgradeLayout {
        await offPool { [data = instance.settings.dataDirectory] in UpgradeLayout(dataDirectory: data) }
    }

    private func readSubject(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> UpgradeContext
    {
        let facts = try await UpgradeFacts.read(connections.maintenanceParameters, by: deadline, time: time)
        guard facts.version < request.version else {
            throw JobFailure("this member is running PostgreSQL \(facts.version) already")
        }
        return UpgradeContext(
            configuration: MemberConfiguration(server: try await instance.server(), layout: await readLayout()),
            facts: facts, oldBinaries: await instance.binaries.withResolvedDirectory(),
            newBinaries: try await instance.binaries.targetBinaries(of: request, from: facts.version, by: deadline),
            newVersion: request.version, time: time)
    }

    /// Waits for exclusive use of the rehearsal directories. An earlier rehearsal continues even if its client has disconnected.
    private func beginRehearsal(by deadline: Moment) async throws(JobFailure) {
        while isRehearsing {
            if Task.isCancelled || time.now >= deadline { throw JobFailure("another rehearsal is still running") }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        isRehearsing = true
    }

    /// Discards the attempt, and everything that was cached about the version of the data directory and the binaries.
    private func endAttempt() {
        instance.invalidateVersion()
        writer.invalidateVersion()
        attempt = Attempt()
    }

    // MARK: the primary

    package func checkUpgrade(_ request: UpgradeRequest, by deadline: Moment) async -> UpgradeReport {
        do throws(JobFailure) { try await beginRehearsal(by: deadline) } catch {
            return UpgradeReport([UpgradeFinding(.obstacle, error.explanation)])
        }
        defer { isRehearsing = false }
        if attempt.prepared != nil {
            return UpgradeReport([UpgradeFinding(.obstacle, "an upgrade is running on this member")])
        }
        attempt.rehearsed = nil
        var report = UpgradeReport()
        let rehearsedSettings = instance.settings
        do throws(JobFailure) {
            let subject = try await readSubject(request, by: deadline)
            (report.oldVersion, report.replicationClientNames) = (
                subject.facts.version, subject.facts.physicalReceiverNames
            )
            report.binDirectory = subject.newBinaries.binDirectory.string
            report.addFinding(.ok, "PostgreSQL \(request.version) is in \(subject.newBinaries.binDirectory)")
            try await subject.checkPreconditions(&report, by: deadline)
            if report.isPossible {
                try await Rehearsal(context: subject, connectionString: connections.maintenanceParameters).run(
                    &report, by: deadline)
            }
            if report.isPossible, subject.facts.isPrimary {
                attempt.rehearsed = (request, rehearsedSettings, time.now)
            }
        } catch { report.addFinding(.obstacle, error.explanation) }
        return report
    }

    package func prepareUpgrade(
        _ request: UpgradeRequest, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) {
        try await beginRehearsal(by: deadline)
        let last = attempt.rehearsed.take()
        defer { isRehearsing = false }
        let subject = try await readSubject(request, by: deadline)
        try await subject.configuration.layout.rollBack(time: time)
        var report = UpgradeReport()
        try await subject.checkPreconditions(&report, by: deadline)
        let isRehearsed = last.map {
            $0.request == request && $0.settings == instance.settings && time.now - $0.at < Self.rehearsalValidity
        }
        if report.isPossible, isRehearsed != true {
            try await Rehearsal(context: subject, connectionString: connections.maintenanceParameters).run(
                &report, by: deadline)
        }
        if let obstacle = report.firstObstacle { throw JobFailure(obstacle) }
        attempt.prepared = try await Conversion(
            subject, in: subject.configuration.layout, lastTimeline: lastTimeline, by: deadline)
    }

    package func convertCluster(by deadline: Moment) async throws(JobFailure) -> ConversionResult {
        guard let conversion = attempt.prepared else { throw JobFailure("the upgrade has not been prepared") }
        guard conversion.context.configuration.server.settings == instance.settings else {
            throw JobFailure("the PostgreSQL configuration has changed since the rehearsal")
        }
        if let refusal = JobToken.current.reasonToAbort(at: time.now) { throw JobFailure(refusal) }
        // The agent must not adopt the servers that pg_upgrade starts.
        return try await tracker.withDiscoverySuspended { () async throws(JobFailure) -> ConversionResult in
            var result: ConversionResult
            do throws(JobFailure) { result = try await conversion.run(by: deadline).result } catch {
                // An interrupted pg_upgrade leaves its server running.
                try? await conversion.layout.rollBack(time: time)
                throw error
            }
            attempt.converted = result.identifier
            let subject = conversion.context
            result.advice =
                conversion.omittedSettingWarnings + subject.facts.followUps(conversion.capabilities) + result.advice
            if let warning = await subject.debianRegistrationWarning() { result.advice.append(warning) }
            result.advice.append(
                "pg_upgrade's output and scripts are in \"\(conversion.layout.reportDirectory)\" on \(instance.name)")
            return result
        }
    }

    package func activateUpgradedCluster() async throws(JobFailure) {
        let (layout, current) = (await readLayout(), instance.binaries.binDirectory)
        do throws(JobFailure) {
            let found = try await runFileOperation { () throws(FileError) -> (ConvertedDatabase, FilePath)? in
                guard let database = ConvertedDatabase.read(in: layout) else { return nil }
                return (database, try database.swapIntoPlace(in: layout, binaries: current))
            }
            endAttempt()
            guard let (database, old) = found else { return }
            hasRetiredCopy = database.disposal == .everything
            switch database.disposal {
            case .everything: log.info("the old data are in \"\(old)\" until an up-to-date replica exists")
            case .tablespaces: log.warning("the old cluster in \"\(old)\" must never be started. You can delete it")
            case nil: log.warning("the old data are kept in \"\(old)\" until you delete them")
            }
        } catch {
            let failure = "could not replace the data directory with the upgraded cluster: \(error)"
            attempt.failure = failure
            throw JobFailure(failure)
        }
    }

    package func rollBackUpgrade() async throws(JobFailure) {
        // While the old server is running, observations must continue to find it.
        try await tracker.withDiscoverySuspended(if: !tracker.isRunning) { () async throws(JobFailure) in
            let layout = await readLayout()
            attempt.prepared = nil
            do throws(JobFailure) { try await layout.rollBack(time: time) } catch {
                attempt.failure = "could not withdraw the upgrade: \(error)"
                attempt.converted = await offPool { ConvertedDatabase.read(in: layout)?.systemIdentifier }
                throw error
            }
            if !tracker.isRunning { endAttempt() }
        }
    }

    package func recoverInterruptedUpgrade() async {
        let layout = await readLayout()
        let (hasWorkspace, converted, retired) = await offPool {
            (
                FileReading.exists(layout.workspace.path), ConvertedDatabase.read(in: layout),
                RetiredData.read(in: layout)
            )
        }
        (attempt.converted, hasRetiredCopy) = (converted?.systemIdentifier, retired?.disposal == .everything)
        // The cleanup runs in the background, so that it cannot delay the renewal of a running primary's lease.
        isRehearsing = true
        Task {
            do throws(JobFailure) { try await Rehearsal.remove(layout.rehearsal, time: time) } catch {
                log.warning("could not remove the files of an interrupted rehearsal: \(error)")
            }
            isRehearsing = false
        }
        guard hasWorkspace, converted == nil else { return }
        log.warning("removing the files of an interrupted upgrade")
        do throws(JobFailure) { try await rollBackUpgrade() } catch { log.error("\(error)") }
    }

    /// pg_upgrade migrates no statistics before PostgreSQL 18, and only some of them in later versions.
    package func analyze(by deadline: Moment) async throws(JobFailure) {
        await disposeOfRetiredData(.tablespaces)
        let version = await instance.binaries.majorVersion(by: deadline) ?? 0
        var login = connections.maintenanceParameters
        var environment = PgUpgrade.environment(version: version)
        (environment["PGPASSWORD"], login["password"], login["options"]) = (login["password"], nil, nil)
        var arguments = ["--all", "--analyze-in-stages", "--maintenance-db=\(login.text(version: version * 10000))"]
        if version >= 18 { arguments.append("--missing-stats-only") }
        do throws(ProgramError) {
            let result = try await instance.binaries.run(
                instance.binaries.path(.vacuum), arguments, environment: environment, by: deadline)
            if !result.isSuccess { throw ProgramError.notStarted(executable: "vacuumdb", reason: result.errorSummary) }
        } catch { throw JobFailure(error.description) }
    }

    // MARK: the replicas

    package func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath? {
        // The old binaries might have been removed already.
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

    package func cloneUpgradedCluster(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCopy {
        guard let address = leader.endpoint.map(ServerAddress.init), let identifier = plan.newIdentifier else {
            throw JobFailure("the address of the leader \"\(leader.name)\" is not known")
        }
        let (server, layout) = (try await instance.server(), await readLayout())
        let replica = ReplicaUpgrade(
            configuration: MemberConfiguration(server: server, layout: layout),
            newBinaries: try await instance.binaries.targetBinaries(
                of: plan.request, from: server.version / 10000, by: time.now + .seconds(60)),
            newVersion: plan.targetVersion,
            isStrictlySynchronous: instance.cluster.isSynchronous && instance.cluster.isSynchronousModeStrict,
            logger: log, time: time)
        try await layout.rollBack(time: time)
        let hasCommits = try await preserveUnreplicatedCommits(replica, address, plan)
        let (obstacle, shortage, isDelayed) = try await runFileOperation { () throws(FileError) in
            (
                layout.blockers(version: plan.targetVersion).first, try ReplicaUpgrade.spaceShortage(in: layout),
                replica.configuration.isDelayedReplica
            )
        }
        let hasUniqueData = hasCommits || isDelayed
        if let reason = obstacle ?? shortage, deletion == .forbidden || deletion == .redundant && hasUniqueData {
            let wait = hasUniqueData ? "" : "wait until another replica has the new cluster, "
            throw JobFailure(
                "not deleting the old data, and cannot keep them beside the new cluster: \(reason). Correct that, "
                    + "\(wait)or run patronictl reinit to delete them")
        }
        if obstacle != nil { return .needsEmptyDirectory }
        let discardsOldTables = shortage != nil || deletion == .requested
        if let refusal = JobToken.current.reasonToAbort(at: time.now) { throw JobFailure(refusal) }
        if discardsOldTables {
            log.warning("deleting the tables of the old cluster before the base backup")
            try await replica.discardOldTables()
        }
        do throws(JobFailure) {
            try await replica.clone(address, expecting: identifier, keepsOldData: hasUniqueData && !discardsOldTables)
        } catch {
            try? await layout.rollBack(time: time)
            throw error
        }
        attempt.converted = identifier
        return .staged
    }

    /// Preserves the WAL of commits that the leader never received, once per attempt. Returns whether such commits might exist.
    private func preserveUnreplicatedCommits(
        _ replica: ReplicaUpgrade, _ leader: ServerAddress, _ plan: MajorUpgrade
    ) async throws(JobFailure) -> Bool {
        if let cached = attempt.hasUnreplicatedCommits { return cached }
        var hasCommits = true
        if let last = plan.oldTimeline, let control = try? await instance.controlData.read(by: time.now + .seconds(10))
        {
            let tail = try await replica.preserveUnreplicatedCommits(control, comparedWith: leader, lastTimeline: last)
            hasCommits = tail.map { $0.loss?.isEmpty != true || !$0.problems.isEmpty } ?? false
            if let tail { lostWAL.retainIfUnwritten(tail) }
            if let tail, hasCommits { log.warning("\(tail.summary); see patronictl lost") }
        } else {
            log.warning("could not determine whether the old data hold unreplicated commits")
        }
        attempt.hasUnreplicatedCommits = hasCommits
        return hasCommits
    }

    package func deleteRetiredCopy() async {
        guard hasRetiredCopy else { return }
        hasRetiredCopy = false
        await disposeOfRetiredData(.everything)
    }

    private func disposeOfRetiredData(_ disposal: RetiredData.Disposal) async {
        let layout = await readLayout()
        guard let retired = await offPool({ RetiredData.read(in: layout) }), retired.disposal == disposal else {
            return
        }
        do throws(JobFailure) { try await retired.dispose(in: layout) } catch { return log.warning("\(error)") }
        if disposal == .everything { log.info("deleted the old data in \"\(retired.path)\"") }
    }
}

extension MajorUpgrader: MajorUpgrading, UpgradeStateReporting {}
