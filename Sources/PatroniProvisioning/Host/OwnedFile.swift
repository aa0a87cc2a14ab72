// Atomically creates files and directories with a given owner and permissions.

import Glibc
import PatroniPlatform
import SystemPackage

enum OwnedFile {
    /// The users who can read a file. The owner, which is the user of this process, always has access.
    enum Readers: Sendable {
        case owner
        case group(of: String)
        case all
    }

    /// Writes a file atomically. The temporary file has a fixed name, so the next write cleans up after a killed
    /// command.
    static func write(_ path: FilePath, _ text: String, for readers: Readers) throws(NodeError) {
        let (mode, group) = try permissions(for: readers)
        try NodeError.catching {
            try AtomicFile.write(path, text, mode: mode & 0o666, policy: .durableWithFixedTemporaryName(group: group))
        }
    }

    static func createDirectory(_ path: FilePath, for readers: Readers) throws(NodeError) {
        try NodeError.catching { try FileTree.create(path, mode: 0o755) }
        let descriptor = open(path.string, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw errorFromErrno("open", path) }
        defer { close(descriptor) }
        let (mode, group) = try permissions(for: readers)
        if let group, fchown(descriptor, geteuid(), group) != 0 { throw errorFromErrno("change the owner of", path) }
        guard fchmod(descriptor, mode) == 0 else { throw errorFromErrno("set the permissions of", path) }
    }

    /// Creates a directory that `user` owns.
    static func createDirectory(_ path: FilePath, ownedBy user: String, mode: mode_t) throws(NodeError) {
        try NodeError.catching { try FileTree.create(path, mode: 0o755) }
        let account = try userAndGroupIDs(of: user)
        guard chmod(path.string, mode) == 0, lchown(path.string, account.user, account.group) == 0 else {
            throw errorFromErrno("change the owner of", path)
        }
    }

    static func read(_ path: FilePath) throws(NodeError) -> String {
        try NodeError.catching { try FileReading.text(path) }
    }

    static func remove(_ paths: FilePath...) throws(NodeError) {
        for path in paths { try NodeError.catching { try FileTree.remove(path) } }
    }

    /// Returns whether a directory is empty or missing. A directory that cannot be listed counts as non-empty.
    static func isEmptyOrMissing(_ directory: FilePath) -> Bool {
        !FileReading.exists(directory) || (try? FileReading.entryNames(in: directory))?.isEmpty == true
    }

    /// Returns the mode of a directory for these readers. A file gets the same mode without the execute bits.
    private static func permissions(for readers: Readers) throws(NodeError) -> (mode: mode_t, group: gid_t?) {
        switch readers {
        case .owner: (0o700, nil)
        case .all: (0o755, nil)
        case .group(let user): (0o750, try userAndGroupIDs(of: user).group)
        }
    }

    private static func userAndGroupIDs(of name: String) throws(NodeError) -> (user: uid_t, group: gid_t) {
        guard let entry = getpwnam(name)?.pointee else {
            throw NodeError(
                "system user \"\(name)\" does not exist. HINT: Reinstall the package that creates this user.")
        }
        return (entry.pw_uid, entry.pw_gid)
    }

    private static func errorFromErrno(_ operation: String, _ path: FilePath) -> NodeError {
        NodeError("\(FileError(operation, path, Errno.last))")
    }
}
