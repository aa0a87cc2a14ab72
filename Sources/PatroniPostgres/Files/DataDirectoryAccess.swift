// Checks the owner and mode of the data directory, which must both be correct for PostgreSQL to start.

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// A problem with the owner or mode of the data directory. The description includes advice.
package enum DataDirectoryAccessError: Error, Sendable, Hashable, CustomStringConvertible {
    case wrongOwner(path: FilePath, owner: UInt32, us: UInt32)
    case modeChangeFailed(path: FilePath, mode: UInt32, FileError)
    /// Setting the mode reported success but had no effect.
    case modeChangeIgnored(path: FilePath, mode: UInt32)
    case unreadable(FileError)

    package var description: String {
        switch self {
        case .wrongOwner(let path, let owner, let us):
            """
            data directory "\(path)" has wrong ownership: it is owned by UID \(owner), but the agent runs as UID \
            \(us). HINT: Run "chown -R \(us)" on the directory. If it is the mount point of a volume, set \
            "postgresql.data_dir" to a subdirectory, which the agent will create.
            """
        case .modeChangeFailed(let path, let mode, let error):
            """
            could not change the permissions of data directory "\(path)" from \
            \(FileOwnership.octalString(mode: mode)) to 0700 or 0750, as required by PostgreSQL: \(error). HINT: \
            Check whether the volume is mounted read-only.
            """
        case .modeChangeIgnored(let path, let mode):
            """
            could not change the permissions of data directory "\(path)" from \
            \(FileOwnership.octalString(mode: mode)) to 0700 or 0750, as required by PostgreSQL: the file system \
            ignores chmod (as do CIFS, Azure Files and some FUSE mounts). HINT: Mount it with \
            "dir_mode=0700,file_mode=0600" and the UID of the agent, or use a block volume.
            """
        case .unreadable(let error): error.description
        }
    }
}

/// Corrects the mode of the data directory. A Kubernetes `fsGroup` makes the volume group-writable at every mount, and
/// PostgreSQL then refuses to start.
package enum DataDirectoryAccess {
    /// A mode change that was applied to the directory.
    package struct Correction: Sendable, Hashable, CustomStringConvertible {
        package var path: FilePath
        package var from: UInt32
        package var to: UInt32

        package var description: String {
            """
            changed the permissions of data directory "\(path)" from \(FileOwnership.octalString(mode: from)) to \
            \(FileOwnership.octalString(mode: to)), as required by PostgreSQL (on Kubernetes, fsGroup changes the \
            permissions whenever the volume is mounted)
            """
        }
    }

    /// Performs the same check as PostgreSQL's `checkDataDir`: other users have no permissions, and the group cannot
    /// write.
    package static func isModeAcceptedByPostgres(_ mode: UInt32) -> Bool { mode & 0o027 == 0 && mode & 0o700 == 0o700 }

    /// Corrects the mode. Returns nil if it was already correct or the directory does not exist. This call blocks.
    ///
    /// `user` is the uid that runs PostgreSQL. For root nothing is checked, because root runs PostgreSQL as a different
    /// user.
    package static func correctMode(
        _ path: FilePath, user: UInt32 = SystemInfo.userID
    ) throws(DataDirectoryAccessError) -> Correction? {
        guard user != 0, let found = try ownership(path) else { return nil }
        guard found.userID == user else { throw .wrongOwner(path: path, owner: found.userID, us: user) }
        if isModeAcceptedByPostgres(found.mode) { return nil }
        // Use initdb's default mode, because the group permissions that the directory originally had are unknown.
        do throws(FileError) { try FileOwnership.setMode(0o700, of: path) } catch {
            throw .modeChangeFailed(path: path, mode: found.mode, error)
        }
        guard let updated = try ownership(path), isModeAcceptedByPostgres(updated.mode) else {
            throw .modeChangeIgnored(path: path, mode: found.mode)
        }
        return Correction(path: path, from: found.mode, to: updated.mode)
    }

    /// Sets the mode of the agent's own files in the data directory to 0600 or 0640, to match the directory's group
    /// access. Earlier releases always used 0600. This call blocks.
    static func correctAgentFileModes(in path: FilePath) {
        for name in (try? FileReading.entryNames(in: path)) ?? [] where AgentFile(rawValue: name) != nil {
            try? FileOwnership.setMode(GroupAccess.fileMode(in: path), of: path.appending(name))
        }
    }

    private static func ownership(_ path: FilePath) throws(DataDirectoryAccessError) -> FileOwnership? {
        do throws(FileError) { return try FileOwnership.of(path) } catch { throw .unreadable(error) }
    }
}
