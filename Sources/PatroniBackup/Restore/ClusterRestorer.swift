// Performs the steps of a restore of the whole cluster on this member.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

@PostgresActor
package final class ClusterRestorer {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger

    /// Whether a method is using the directories next to the data directory.
    private var isBusy = false
    /// The control file of the live data when the swap was prepared. The preparation is stale once the file changes.
    private var controlAtPreparation: ControlData?
    /// The room that has proved too small for a base backup of the data that was restored to `timeline`.
    private var exhaustedSpace: (timeline: Timeline, capacity: Int64)?

    package init(_ base: BaseComponents) {
        (instance, tracker, connections, writer) = (base.instance, base.tracker, base.connections, base.writer)
        (time, log) = (base.time, base.log)
    }

    private func readLayout() async -> UpgradeLayout {
        await offPool { [data = instance.settings.dataDirectory] in UpgradeLayout(restoring: data) }
    }

    private func exclusively<Value: Sendable>(_ body: @PostgresActor (UpgradeLayout) async throws(JobFailure) -> Value)
        async throws(JobFailure)
        -> Value
    {
        let deadline = time.now + .seconds(60)
        while isBusy {
            if Task.isCancelled || time.now >= deadline {
                throw JobFailure(
                    "another restore, check or deletion is running on this member. HINT: Repeat the command when it has finished."
                )
            }
            await time.sleep(until: time.now + .milliseconds(50))
        }
        isBusy = true
        defer { isBusy = false }
        return try await body(await readLayout())
    }

    /// Returns a recovery for the operations on `directory` that do not use the repository.
    private func recovery(in directory: FilePath, _ layout: UpgradeLayout) -> Recovery {
        Recovery(
            repository: PgBackRest(stanza: "", configurationFile: nil), binaries: instance.binaries,
            directory: directory, liveDataDirectory: layout.dataDirectory, time: time)
    }

    private func readControl(in directory: FilePath) async throws(JobFailure) -> ControlData {
        do throws(ControlDataError) {
            return try await ControlDataReader(dataDirectory: directory, binaries: instance.binaries, time: time)
                .read(by: time.now + .seconds(60))
        } catch { throw JobFailure("\(error)") }
    }

    private func requireStagedData(in layout: UpgradeLayout) async throws(JobFailure) -> StagedData {
        guard let staged = try await runFileOperation({ () throws(FileError) in try StagedData.read(in: layout) })
        else {
            throw JobFailure("the restored data is missing: could not read \"\(StagedData.recordPath(in: layout))\"")
        }
        return staged
    }

    private func createWorkspace(in layout: UpgradeLayout) async throws(JobFailure) {
        try await runBackupOperation { () throws(BackupError) in
            try await offPool { () throws(BackupError) in try RestoreWorkspace(layout).create() }
        }
    }

    // MARK: On the leader

    private func staging(_ plan: ClusterRestore, _ backup: MemberBackupSettings, in layout: UpgradeLayout)
        async throws(JobFailure) -> RestoreStaging
    {
        if let obstacle = await offPool({ RestoreWorkspace(layout).replacementObstacle }) {
            throw JobFailure(obstacle.text)
        }
        return RestoreStaging(
            plan: plan, layout: layout, repository: PgBackRest(member: backup), binaries: instance.binaries,
            primary: connections.maintenanceConnectionString, time: time)
    }

    package func check(_ plan: ClusterRestore, asLeader: Bool, _ backup: MemberBackupSettings) async -> PrecheckReport {
        var report = PrecheckReport()
        do throws(JobFailure) {
            if let server = try? await instance.server() {
                let files = MemberConfiguration(server: server, layout: await readLayout())
                try await runFileOperation { () throws(FileError) in try files.requireReadableAuxiliaryFiles() }
            }
            if asLeader {
                (report.findings, report.restoredBytes) = try await exclusively { layout throws(JobFailure) in
                    let staging = try await staging(plan, backup, in: layout)
                    let (steps, bytes) = try await runBackupOperation { () throws(BackupError) in
                        try await staging.describe()
                    }
                    let notice = await staging.unloggedTablesNotice().map { [Finding(.notice, $0)] } ?? []
                    return (steps.map { Finding(.ok, $0) } + notice, bytes)
                }
            } else {
                let decision = try await ReplicaSpace(
                    for: plan.request, bytes: plan.restoredBytes, in: await readLayout())
                (report.hasSpaceForBothClusters, report.restoredBytes) = (decision.obstacle == nil, decision.capacity)
                report.findings.append(decision.finding)
            }
        } catch { report.addFinding(.blocking, error.explanation) }
        return report
    }

    package func stage(
        _ plan: ClusterRestore, timeline: Timeline, _ backup: MemberBackupSettings,
        progress: @escaping @Sendable (String) -> Void
    ) async throws(JobFailure) -> (timeline: Timeline, summary: String?) {
        try await exclusively { layout throws(JobFailure) in
            try await discard(in: layout)
            let staging = try await staging(plan, backup, in: layout)
            try await createWorkspace(in: layout)
            let (data, summary) = try await runBackupOperation { () throws(BackupError) in
                var staged = try await staging.stage(on: timeline, progress: progress)
                staged.data.bytes = try await staging.measure(staged.data)
                return staged
            }
            guard
                try await readControl(in: layout.dataDirectory.parent.appending(data.directory)).systemIdentifier
                    == plan.systemIdentifier
            else { throw JobFailure("the recovered data does not have the system identifier of this cluster") }
            try await runFileOperation { () throws(FileError) in try data.write(in: layout) }
            let prepared = await offPool {
                try? FileReading.entryNames(in: layout.dataDirectory.parent.appending(data.directory + "/pg_twophase"))
            }
            let notice = " Prepared transactions are pending: resolve those in pg_prepared_xacts."
            return (data.timeline, prepared?.isEmpty == false ? summary + notice : summary)
        }
    }

    /// Gives the agent's roles in the staged data the passwords that they have on the running primary.
    package func prepareStop() async throws(JobFailure) {
        try await exclusively { layout throws(JobFailure) in
            let (settings, staged) = (instance.settings, try await requireStagedData(in: layout))
            let statements: [String]
            do throws(SQLError) {
                statements = try await AgentRoles.statements(
                    settings, on: connections.maintenanceConnectionString, time: time)
            } catch { throw JobFailure("could not read the agent's roles on the primary: \(error)") }
            let recovery = recovery(in: layout.dataDirectory.parent.appending(staged.directory), layout)
            try await runBackupOperation { () throws(BackupError) in
                try await recovery.removeWorkspace()
                try await recovery.server().execute(statements, in: settings.database)
                try await recovery.removeWorkspace()
            }
        }
    }

    /// Verifies that the remaining WAL is archived, and prepares the swap.
    package func convert(_ plan: ClusterRestore) async throws(JobFailure) -> ClusterRestore {
        try await exclusively { layout throws(JobFailure) in
            let control = try await readControl(in: layout.dataDirectory)
            guard let timeline = control.timeline,
                let checkpoint = await instance.controlDataReader.shutdownCheckpoint(
                    control, by: time.now + .seconds(30))
            else { throw JobFailure("the primary did not shut down cleanly") }
            // A clean shutdown switches to a new segment, and waits until the archiver has finished or given up.
            let pending = try await runFileOperation { () throws(FileError) in
                try FileReading.entryNames(in: layout.dataDirectory.appending("pg_wal/archive_status"))
            }
            // An undo must be possible without the repository. The kept data retains the WAL that is not archived.
            if plan.request.target != nil, let name = pending.filter({ $0.hasSuffix(".ready") }).min() {
                let hint = "HINT: Check the primary's log for errors from archive_command."
                throw JobFailure("the primary could not archive WAL file \(name.dropLast(".ready".count)). \(hint)")
            }
            let staged = try await prepareSwap(in: layout, control)
            var committed = plan
            committed.restoredBytes = staged.bytes
            committed.commit(
                ClusterRestore.Switch(
                    plan.request, at: time.wallTime, timeline: staged.timeline, previousTimeline: timeline,
                    previousEnd: checkpoint.lastLeaderLSN))
            return committed
        }
    }

    package func complete(_ plan: ClusterRestore) -> ClusterRestore { plan }

    // MARK: On a replica

    package func stageBaseBackup(of leader: Member, _ plan: ClusterRestore, deletion: OldDataDeletion)
        async throws(JobFailure) -> Bool
    {
        guard let last = plan.switches.last else { throw JobFailure("the cluster has not been restored") }
        if plan.hasCommitted(await stagingState()) { return true }
        guard let address = leader.endpoint.map(ServerAddress.init) else {
            throw JobFailure("leader \"\(leader.name)\" has not published its connection address")
        }
        return try await exclusively { layout throws(JobFailure) in
            try await discard(in: layout)
            if await offPool({ PreviousData.isExpendable(in: layout) }) { return false }
            var bytes = plan.restoredBytes
            if let exhaustedSpace, exhaustedSpace.timeline == last.timeline {
                bytes = exhaustedSpace.capacity / 10 * 11
            }
            let space = try await ReplicaSpace(for: last.request, bytes: bytes, in: layout)
            if let obstacle = space.obstacle {
                if deletion == .requestedByOperator { return false }
                throw JobFailure(
                    "could not take a base backup of the restored primary while keeping the previous data: "
                        + obstacle.suggesting("run \"patronictl reinit\" to delete this member's previous data").text)
            }
            if let redundant = space.dataToDelete { try await delete(redundant, layout) }
            try await createWorkspace(in: layout)
            let staged = layout.newClusterStagingDirectory
            do throws(JobFailure) {
                try await StagedBaseBackup(
                    try await instance.server(), instance.binaries, layout, logger: log, time: time
                )
                .take(
                    of: address,
                    isStrictlySynchronous: instance.cluster.isSynchronous && instance.cluster.isSynchronousModeStrict)
                let (new, old) = (try await readControl(in: staged), try await readControl(in: layout.dataDirectory))
                guard new.systemIdentifier == old.systemIdentifier, new.newestTimeline ?? Timeline(1) >= last.timeline
                else {
                    throw JobFailure("the base backup from \(address) does not contain the restored data")
                }
            } catch {
                // The separate task frees the disk space even if the job has been cancelled.
                _ = await Task { try await discard(in: layout) }.result
                guard FullVolume.isOutOfSpaceError(in: error.explanation) else { throw error }
                exhaustedSpace = (last.timeline, space.capacity)
                if deletion == .requestedByOperator { return false }
                throw error
            }
            try await runFileOperation { () throws(FileError) in
                try StagedData(timeline: last.timeline, directory: staged.fileName).write(in: layout)
            }
            return true
        }
    }

    // MARK: The swap

    package func stagingState() async -> StagingState {
        let layout = await readLayout()
        return await offPool {
            guard let staged = try? StagedData.read(in: layout) else {
                return RestoreWorkspace(layout).isOwned ? .incomplete : .empty
            }
            return staged.previousDirectory == nil ? .restored(staged.timeline) : .activating
        }
    }

    private func prepareSwap(in layout: UpgradeLayout, _ control: ControlData) async throws(JobFailure) -> StagedData {
        let (staged, server) = (try await requireStagedData(in: layout), try await instance.server())
        if control == controlAtPreparation { return staged }
        let prepared = try await runFileOperation { () throws(FileError) in
            var staged = staged
            try staged.prepareSwap(for: server)
            return staged
        }
        controlAtPreparation = control
        return prepared
    }

    package func activateStagedData() async throws(JobFailure) {
        if await stagingState() == .activating { return try await completeInterruptedActivation() }
        try await exclusively { layout throws(JobFailure) in
            if tracker.isRunning { throw JobFailure("could not replace the data directory: PostgreSQL is running") }
            let control = try await readControl(in: layout.dataDirectory)
            let staged = try await prepareSwap(in: layout, control)
            let name = await offPool { PreviousData.unusedName(for: control, replacedBy: staged.timeline, in: layout) }
            try await swap(staged, keepingAs: name)
        }
    }

    package func recoverAfterAgentExit() async {
        do throws(JobFailure) { try await completeInterruptedActivation() } catch { log.error("\(error)") }
        do throws(FileError) {
            try await RewindTablespaces(dataDirectory: instance.settings.dataDirectory)
                .recover(programName: FilePath(instance.binaries.path(.rewind)).fileName, time: time)
        } catch {
            instance.blockDataDirectory(because: "could not move the tablespaces back after pg_rewind: \(error)")
        }
    }

    private func completeInterruptedActivation() async throws(JobFailure) {
        guard await stagingState() == .activating else { return }
        try await exclusively { layout throws(JobFailure) in
            guard let staged = try await runFileOperation({ () throws(FileError) in try StagedData.read(in: layout) }),
                let name = staged.previousDirectory
            else { return }
            try await swap(staged, keepingAs: name)
        }
    }

    private func swap(_ staged: StagedData, keepingAs name: String) async throws(JobFailure) {
        instance.blockDataDirectory(because: "a restore is replacing the data directory")
        controlAtPreparation = nil
        do throws(JobFailure) {
            let previous = try await runFileOperation { [data = instance.settings.dataDirectory] () throws(FileError) in
                var staged = staged
                return try staged.swap(with: data, keepingAs: name)
            }
            log.warning("keeping the previous data as \"\(previous)\" until \"patronictl restore --delete-previous\"")
        } catch {
            let failure = "could not replace the data directory with the restored data: \(error)"
            let isHalfSwapped = await stagingState() == .activating
            if isHalfSwapped { instance.blockDataDirectory(because: failure) } else { instance.unblockDataDirectory() }
            throw JobFailure(failure)
        }
        instance.unblockDataDirectory()
        instance.invalidateVersion()
        writer.discardVersionDependentState()
    }

    package func discardStagedData() async throws(JobFailure) {
        try await exclusively { layout throws(JobFailure) in try await discard(in: layout) }
    }

    private func discard(in layout: UpgradeLayout) async throws(JobFailure) {
        controlAtPreparation = nil
        guard await offPool({ RestoreWorkspace(layout).isOwned }) else { return }
        let previous = try await runFileOperation { () throws(FileError) -> [PreviousData]? in
            if try StagedData.read(in: layout)?.previousDirectory != nil { return nil }
            try DurableFile.remove(StagedData.recordPath(in: layout))
            return try PreviousData.all(in: layout)
        }
        guard let previous else { throw JobFailure("the data directory is being replaced") }
        log.info("removing the staged data of an incomplete restore in \"\(layout.newClusterStagingDirectory)\"")
        try await layout.workspace.terminateProcesses(on: [], time: time)
        let (staged, kept) = (
            recovery(in: layout.newClusterStagingDirectory, layout), previous.map { recovery(in: $0.path, layout) }
        )
        try await runBackupOperation { () throws(BackupError) in
            for directory in kept { try await directory.removeWorkspace() }
            try await staged.removeOwnedDirectory()
        }
        try await runFileOperation { () throws(FileError) in
            try StagedTablespaces(layout).removeStagingDirectories()
            try RestoreWorkspace(layout).remove()
        }
    }

    // MARK: The previous data

    package func listPreviousData() async -> PrecheckReport {
        let layout = await readLayout()
        do throws(JobFailure) {
            return try await runFileOperation { () throws(FileError) in
                PrecheckReport(
                    try PreviousData.all(in: layout).map { .init(.ok, "\($0.path) (\($0.size.humanReadable))") })
            }
        } catch { return PrecheckReport(blockedBy: error.explanation) }
    }

    package func deletePreviousData() async -> PrecheckReport {
        var report = PrecheckReport()
        do throws(JobFailure) {
            try await exclusively { layout throws(JobFailure) in
                guard await stagingState() == .empty else {
                    throw JobFailure("a restore is in progress on this member")
                }
                for previous in try await runFileOperation({ () throws(FileError) in try PreviousData.all(in: layout) })
                {
                    try await delete(previous, layout)
                    report.addFinding(.ok, "deleted \(previous.path)")
                }
            }
        } catch { report.addFinding(.blocking, error.explanation) }
        return report
    }

    private func delete(_ previous: PreviousData, _ layout: UpgradeLayout) async throws(JobFailure) {
        let name = instance.binaries.serverBinaryName
        if let obstacle = await offPool({ previous.usageObstacle(serverName: name) }) { throw JobFailure(obstacle) }
        // Without its control file, a partly deleted directory is never used for an undo.
        try await runFileOperation { () throws(FileError) in
            let control = previous.path.appending("global/pg_control")
            if FileReading.exists(control) { try DurableFile.remove(control) }
        }
        let files = recovery(in: previous.path, layout)
        try await runBackupOperation { () throws(BackupError) in try await files.removeOwnedDirectory() }
        log.warning("deleted the previous data in \"\(previous.path)\"")
    }
}

extension ClusterRestorer: ClusterRestoring {}
