// Archives the history files and WAL segments that PostgreSQL does not archive itself.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

@PostgresActor
final class ArchiveManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let time: any TimeSource
    private let log: Logger
    private let backlog: ArchiveBacklog

    /// The circumstances for which the history files are archived once.
    private struct HistoryArchiving: Equatable {
        var pid: Int32
        var timeline: Timeline
        var restoreCommand: String?
    }

    private var historyArchiving: (circumstances: HistoryArchiving, task: Task<Void, Never>)?

    init(_ base: BaseComponents, formerPrimary: FormerPrimaryRecovery) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        time = base.time
        log = base.log
        backlog = ArchiveBacklog(base, formerPrimary: formerPrimary)
    }

    /// Starts the background work that the observed server needs.
    func record(_ running: RunningServer?) {
        archiveHistoryFilesIfNeeded(for: running)
        backlog.record(running)
    }

    /// Archives missing timeline history files in the background. It does not matter whether the agent promoted the
    /// primary or found it already running.
    private func archiveHistoryFilesIfNeeded(for running: RunningServer?) {
        guard let running, let postmaster = tracker.postmaster else { return }
        let wanted = requiredHistoryArchiving(for: running, pid: postmaster.pid)
        if wanted == historyArchiving?.circumstances { return }
        historyArchiving.take()?.task.cancel()
        guard let wanted else { return }
        let archiver = TimelineHistoryArchiver.ArchiverCallbacks(
            postmaster, connections.settings.localConnection(.patroni), time: time)
        var archiving = TimelineHistoryArchiver(
            instance.server(version: running.version), instance.binaries, archiver, logger: log, time: time)
        archiving.isOutdated = { await self.requiredHistoryArchiving(for: running, pid: wanted.pid) != wanted }
        // The task is detached, because it must continue if the job or cycle that observed the primary is cancelled.
        historyArchiving = (wanted, Task.detached { [archiving] in await archiving.run(wanted.timeline) })
    }

    private func requiredHistoryArchiving(for running: RunningServer, pid: Int32) -> HistoryArchiving? {
        // The backup service reads its archive first, and so never replaces another site's history file with a placeholder.
        guard running.isPrimary, let timeline = running.timeline, timeline > Timeline(1),
            instance.settings.backup?.isManaged != true
        else { return nil }
        let restoreCommand = instance.server(version: running.version).restoreCommand
        return HistoryArchiving(pid: pid, timeline: timeline, restoreCommand: restoreCommand)
    }

    func isArchiving(by deadline: Moment) async -> Bool {
        // The running server is queried first, because running the postgres binary can be slow.
        let sql = """
            SELECT pg_catalog.current_setting('archive_mode') <> 'off'
             AND pg_catalog.current_setting('archive_command') NOT IN ('', '(disabled)')
            """
        if let row = try? await connections.maintenanceConnection(by: deadline).query(sql, by: deadline).first {
            return row[0] == "t"
        }
        guard let server = try? await instance.server() else { return false }
        let values = OfflineSettingsReader(files: server.files, binaries: instance.binaries)
        return await values.archiveCommand(by: deadline) != nil
    }

    func canSkipTimelines(by deadline: Moment) async -> Bool {
        let login = connections.settings.localConnection(.patroni)
        let sql = StreamedArchive.evidenceQuery(memberRole: instance.settings.replication.username)
        let row = try? await SQLConnection.queryOnce(login, sql, by: deadline, time: time).first
        guard let row, !row.bool("is_streaming") else { return false }
        return ArchiveCommand.canStoreFiles(row["command"] ?? "") || !row.bool("has_other_role")
    }

    func streamingReplicaNames(by deadline: Moment) async -> [String] {
        let sql = """
            SELECT application_name FROM pg_catalog.pg_stat_replication JOIN pg_catalog.pg_stat_activity
             USING (pid, application_name) WHERE datid IS NULL AND replay_lsn IS NOT NULL
            """
        let login = connections.settings.localConnection(.patroni)
        return (try? await SQLConnection.queryOnce(login, sql, by: deadline, time: time))?.compactMap { $0[0] } ?? []
    }

    func isArchiveResponsive(by deadline: Moment) async -> Bool {
        guard let version = instance.version else { return true }
        let server = instance.server(version: version)
        guard let command = server.restoreCommand else { return true }
        // The first timeline has no history file, so the command copies nothing.
        let line = ArchiveCommand.expand(command, path: AgentFile.archivedHistory.rawValue, file: "00000001.history")
        let result = try? await instance.binaries.runArchiveCommand(line, in: server.files.dataDirectory, by: deadline)
        return result?.letsRecoveryContinue == true
    }

    func switchWALSegment(by deadline: Moment) async {
        let login = connections.settings.localConnection(.patroni)
        do throws(SQLError) {
            _ = try await SQLConnection.queryOnce(login, "SELECT pg_catalog.pg_switch_wal()", by: deadline, time: time)
        } catch { log.warning("could not switch to a new WAL segment: \(error)") }
    }

    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure) {
        let server = try await instance.server()
        guard let segment = await instance.controlDataReader.lastCheckpointSegment(by: time.now + .seconds(5))
        else { throw JobFailure("Cannot extract latest checkpoint's WAL file name") }
        let values = OfflineSettingsReader(files: server.files, binaries: instance.binaries)
        guard let command = await values.archiveCommand(by: deadline) else {
            throw JobFailure("archive_command is no longer set")
        }
        let archiving = OfflineWALArchiver(files: server.files, binaries: instance.binaries, logger: log)
        if let problem = await archiving.archive(file: segment, command: command, by: deadline) {
            throw JobFailure(problem)
        }
    }
}

extension ArchiveManager: WALArchiving {}
