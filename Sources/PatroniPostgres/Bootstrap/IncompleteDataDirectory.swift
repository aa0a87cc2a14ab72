// Detects the remains of a clone or removal that was interrupted by a failure of the agent or the host.

import PatroniPlatform
import SystemPackage

/// A partially cloned or partially removed data directory, from which PostgreSQL cannot start.
enum IncompleteDataDirectory {
    /// The path to which the control file is moved during a removal. Without its control file, the directory is not a
    /// valid cluster.
    static let removalMarker = "global/pg_control.removed"

    /// Returns whether the directory is incomplete and unused, so that the next clone may replace it. This call blocks.
    static func isAbandoned(_ data: FilePath) -> Bool { isIncomplete(at: data) && !isInUse(data) }

    /// Returns whether the data directory is partly cloned or partly removed. Unless a removal has begun, the directory
    /// counts as complete if a server has ever started in it, or if it has a control file, no unfinished
    /// pg_basebackup manifest and no clone that a reboot has interrupted.
    private static func isIncomplete(at data: FilePath) -> Bool {
        func has(_ name: String) -> Bool { FileReading.exists(data.appending(name)) }
        let hasControl = has("global/pg_control")
        if !hasControl, has(removalMarker) { return true }
        // Every postmaster start writes `postmaster.opts`, and base backups never include it.
        if has("postmaster.opts") || has("postmaster.pid") { return false }
        if CloneMarker.isFromEarlierBoot(data) { return hasFiles(data) }
        // pg_basebackup gives the manifest its final name only after it has written all files.
        if hasControl {
            return has("backup_manifest.tmp") && has("backup_label") || DeltaRestoreTarget.isUnfinished(data)
        }
        return has("backup_label") || FileReading.exists(CloneMarker.path(data)) && hasFiles(data)
    }

    /// Returns whether another process is using the directory. For example, a restore tool can keep running after the
    /// agent that started it has exited, or an operator can be running a restore.
    private static func isInUse(_ data: FilePath) -> Bool {
        let paths = [data.string, (FileReading.realPath(data) ?? data).string]
        return ProcessTable.all().contains { process in
            guard process.pid != SystemInfo.processID else { return false }
            let usesPath =
                ProcessTable.commandLine(ProcessTable.commandLine(of: process.pid), containsAnyOf: paths)
                || ProcessTable.isWriting(process.pid, below: paths)
            return usesPath && ProcessTable.sharesFiles(at: data, with: process.pid)
        }
    }

    private static func hasFiles(_ data: FilePath) -> Bool { (try? FileReading.entryNames(in: data))?.isEmpty == false }
}
