// Prepares the data that a restore has replaced for an undo.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension Recovery {
    /// Recovers the existing directory to the end of the timeline that `restore` abandoned, and promotes it to `minimum`
    /// or a later timeline, which is returned. The directory keeps all of its commits, even if this fails, and the
    /// method can be repeated on its own result.
    func rollForward(to restore: ClusterRestore.Switch, minimum: Timeline)
        async throws(BackupError) -> Timeline
    {
        let wal = directory.appending("pg_wal")
        let (own, isComplete) = try await position(comparedWith: restore)
        var server = server(librarySettings)
        server.settings["recovery_target_timeline"] = own.description
        // The archive can have a placeholder in place of the history file of an undo that was not committed.
        let history = HistoryFile.path(of: own, in: wal).fileName
        server.settings["restore_command"] =
            isComplete
            ? "case %f in \(history)) exit 1;; *.history) ;; *) exit 1;; esac; \(restoreCommand)" : restoreCommand
        if !isComplete {
            // With a target, PostgreSQL fails instead of promoting if WAL is missing.
            server.settings["recovery_target_lsn"] = restore.previousEnd.description
            server.settings["recovery_target_action"] = "promote"
        }
        try await workspace.create()
        try await skipTimelines(after: own, before: minimum)
        try await workspace.shell(#"cd "$1"; rm -f standby.signal; touch recovery.signal"#, [directory.string])
        try await tablespaces.setLinks(writable: false)
        let result = await Result.of { () async throws(BackupError) in try await server.recover {} }
        _ = await Task { [tablespaces] in try await tablespaces.setLinks(writable: true) }.result
        if case .failure(let error) = result, error.message.contains("Tablespace/CREATE") {
            throw BackupError(
                "cannot recover \"\(directory)\" next to the live data: its WAL creates a tablespace",
                hint: "Switch over to the member that was the leader during the restore, and repeat the undo.")
        }
        try result.get()
        try await tablespaces.removeDropped()
        let (new, hasAllCommits) = try await position(comparedWith: restore)
        guard hasAllCommits, new >= minimum else {
            throw BackupError("could not promote \"\(directory)\" to timeline \(minimum)")
        }
        if own > restore.previousTimeline {
            try await workspace.remove(wal.appending("archive_status/\(history).ready"))
        }
        return new
    }

    /// Returns the timeline to recover along, and whether the directory is known to contain the last commit before `restore`.
    private func position(comparedWith restore: ClusterRestore.Switch) async throws(BackupError)
        -> (timeline: Timeline, isComplete: Bool)
    {
        let control: ControlData
        do throws(ControlDataError) {
            control = try await ControlDataReader(dataDirectory: directory, binaries: workspace.binaries, time: time)
                .read(by: time.now + .seconds(60))
        } catch { throw BackupError("\(error)") }
        guard let own = control.newestTimeline else { throw BackupError("\"\(directory)\" has no timeline") }
        if own < restore.previousTimeline { return (restore.previousTimeline, false) }
        if own == restore.previousTimeline {
            let replayed = max(control.checkpoint ?? .zero, control.minimumRecoveryEnd ?? .zero)
            // A former primary has all of its own WAL.
            return (own, replayed > restore.previousEnd || control.state.wasPrimary && replayed == restore.previousEnd)
        }
        let rows = await offPool { HistoryFile.read(own, in: directory.appending("pg_wal"))?.history.rows ?? [] }
        guard rows.contains(where: { $0.timeline == restore.previousTimeline && $0.switchpoint > restore.previousEnd })
        else {
            throw BackupError(
                "\"\(directory)\" does not contain the end of timeline \(restore.previousTimeline)",
                hint: "Switch over to another member, and repeat the undo.")
        }
        return (own, true)
    }
}
