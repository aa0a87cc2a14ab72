// A marker file in a data directory that was created from a backup or from another server. All functions perform
// blocking I/O.

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// Records that the data directory has been replaced since a leader last added this member to `/sync`. The new data might
/// lack commits that the previous data had.
package enum UnconfirmedCloneMarker {
    private static func path(in data: FilePath) -> FilePath { AgentFile.unconfirmedClone.path(in: data) }

    /// Whether the directory contains a base backup that PostgreSQL has not started on, whichever tool has restored it.
    static func hasBackupLabel(in data: FilePath) -> Bool { FileReading.exists(data.appending("backup_label")) }

    static func exists(in data: FilePath) -> Bool { FileReading.exists(path(in: data)) }

    package static func write(in data: FilePath) throws(FileError) {
        try AtomicFile.write(
            path(in: data),
            "This data directory is a new copy, so it might lack commits that /sync attributes to this member.\n",
            mode: GroupAccess.fileMode(in: data))
    }

    static func remove(in data: FilePath) throws(FileError) { try DurableFile.remove(path(in: data)) }
}
