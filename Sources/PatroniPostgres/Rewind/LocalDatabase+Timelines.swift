// Makes sure that no two promotions begin a timeline of the same number, whatever history files PostgreSQL has.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The run of ``HistoryArchiving`` for one primary.
struct HistoryTask {
    var pid: Int32?
    var timeline: Timeline?
    var task: Task<Void, Never>?
}

extension LocalDatabase {
    /// Called right before a promotion.
    func skipTimelines(of claim: TimelineClaim) async throws(JobFailure) {
        guard let last = claim.skipped.last else { return }
        let wal = try await server().files.wal
        do throws(FileError) {
            try await changeOffPool(wal) { () throws(FileError) in
                try SkippedTimelines.write(claim.skipped, leaving: claim.own, in: wal)
            }
        } catch { throw JobFailure("the numbers of other timelines could not be left out: \(error)") }
        log.info("Promoting to timeline \(claim.new): up to \(last) they were given to other promotions")
    }

    /// Once for each primary, promoted by this agent or found running: archives the history files that the archive lacks.
    func archiveHistories(of running: RunningServer?) {
        guard let running, let postmaster else { return }
        guard running.isPrimary, let timeline = running.timeline, timeline > Timeline(1) else {
            histories.task?.cancel()
            histories = HistoryTask()
            return
        }
        if histories.pid == postmaster.pid, histories.timeline == timeline { return }
        histories.task?.cancel()
        guard let serverVersion else { return }
        let server = LocalServer(scope: scope, name: name, settings: settings, version: serverVersion)
        let archiver = HistoryArchiving.Archiver(postmaster, reaching.localConnection(.patroni), time: time)
        let archiving = HistoryArchiving(server, programs, archiver, logger: log, time: time)
        // Detached: the job or turn that has noticed the primary may be called off, and this goes on.
        let task = Task.detached { await archiving.complete(timeline) }
        histories = HistoryTask(pid: postmaster.pid, timeline: timeline, task: task)
    }

    /// Called before a standby starts: PostgreSQL would refuse to with the history of a timeline that it can't follow.
    func forgetSkippedTimelines(_ server: LocalServer) async {
        let wal = server.files.wal
        do throws(FileError) {
            let removed = try await changeOffPool(wal) { () throws(FileError) -> [Timeline] in
                try SkippedTimelines.removeUnused(in: wal)
            }
            if !removed.isEmpty { log.info("forgot timelines that a promotion was to leave out: \(removed)") }
        } catch { log.warning("history files of a promotion that did not take place may be left: \(error)") }
    }

    // MARK: becoming a standby cluster

    package func isArchiving(by deadline: Moment) async -> Bool {
        // The running server knows; asking the postgres program may take long.
        let sql = """
            SELECT pg_catalog.current_setting('archive_mode') <> 'off'
             AND pg_catalog.current_setting('archive_command') NOT IN ('', '(disabled)')
            """
        if let row = try? await workConnection(by: deadline).query(sql, by: deadline).first { return row[0] == "t" }
        guard let server = try? await server() else { return false }
        return await ConfiguredValues(files: server.files, programs: programs).archiveCommand(by: deadline) != nil
    }

    package func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure) {
        let server = try await server()
        guard let report = try? await reader.report(by: time.now + .seconds(5)),
            let segment = report.first(where: { $0.label == "Latest checkpoint's REDO WAL file" })?.value
        else { throw JobFailure("Cannot extract latest checkpoint's WAL file name") }
        guard let command = await ConfiguredValues(files: server.files, programs: programs).archiveCommand(by: deadline)
        else { throw JobFailure("there is no archive_command any more") }
        let archiving = WalArchiving(files: server.files, programs: programs, logger: log)
        if let problem = await archiving.archive(segment, command, by: deadline) { throw JobFailure(problem) }
    }

    package func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        guard timeline > Timeline(1) else { return TimelineHistory(rows: []) }
        let wal = settings.dataDirectory + "/pg_wal"
        let read = await offPool(by: deadline) { () -> (history: TimelineHistory, time: String?)? in
            guard let (history, path) = HistoryFile.read(timeline, in: wal) else { return nil }
            return (history, FileReading.modificationTime(path).map { LocalTimeZone.iso8601($0) })
        }
        guard let (found, modified) = read ?? nil else { return nil }
        var history = found
        if let last = history.rows.indices.last { history.rows[last].time = modified }
        return history
    }
}
