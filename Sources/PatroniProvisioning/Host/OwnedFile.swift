// Files and folders with an owner, which appear whole or not at all.

import Glibc
import PatroniPlatform

enum OwnedFile {
    /// Who may read a file besides its owner, which is this process's user.
    enum Readers: Sendable {
        case owner
        case group(of: String)
        case all
    }

    /// The temporary name is always the same, so a repeated command takes away what a killed one has left.
    static func write(_ path: String, _ text: String, for readers: Readers) throws(MachineFailure) {
        let temporary = path + ".new"
        unlink(temporary)
        let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw failure("create", temporary) }
        defer {
            close(descriptor)
            unlink(temporary)
        }
        try grant(descriptor, temporary, to: readers, isFolder: false)
        try MachineFailure.catching { try DurableFile.append(ArraySlice(text.utf8), to: descriptor, temporary) }
        guard fsync(descriptor) == 0 else { throw failure("flush", temporary) }
        try MachineFailure.catching { try DurableFile.move(temporary, to: path) }
    }

    static func folder(_ path: String, for readers: Readers) throws(MachineFailure) {
        try MachineFailure.catching { try FileTree.create(path, mode: 0o755) }
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("open", path) }
        defer { close(descriptor) }
        try grant(descriptor, path, to: readers, isFolder: true)
    }

    /// A folder that `user` owns.
    static func folder(_ path: String, of user: String, mode: mode_t) throws(MachineFailure) {
        try MachineFailure.catching { try FileTree.create(path, mode: 0o755) }
        let account = try account(user)
        guard chmod(path, mode) == 0, lchown(path, account.user, account.group) == 0 else {
            throw failure("hand over", path)
        }
    }

    static func read(_ path: String) throws(MachineFailure) -> String {
        try MachineFailure.catching { try FileReading.text(path) }
    }

    static func remove(_ paths: String...) throws(MachineFailure) {
        for path in paths { try MachineFailure.catching { try FileTree.remove(path) } }
    }

    /// A path that is missing is empty; one that can't be listed is not.
    static func isEmpty(_ folder: String) -> Bool {
        !FileReading.exists(folder) || (try? FileReading.names(in: folder))?.isEmpty == true
    }

    private static func grant(
        _ descriptor: Int32, _ path: String, to readers: Readers, isFolder: Bool
    ) throws(MachineFailure) {
        var mode: mode_t
        switch readers {
        case .owner: mode = 0o700
        case .all: mode = 0o755
        case .group(let user):
            mode = 0o750
            guard fchown(descriptor, geteuid(), try account(user).group) == 0 else { throw failure("hand over", path) }
        }
        if !isFolder { mode &= 0o666 }
        guard fchmod(descriptor, mode) == 0 else { throw failure("set the mode of", path) }
    }

    private static func account(_ name: String) throws(MachineFailure) -> (user: uid_t, group: gid_t) {
        guard let entry = getpwnam(name)?.pointee else {
            throw MachineFailure("this machine has no user \(name): its package makes one, install that again")
        }
        return (entry.pw_uid, entry.pw_gid)
    }

    private static func failure(_ operation: String, _ path: String) -> MachineFailure {
        MachineFailure("\(FileError(operation, path, Errno.last))")
    }
}
