// Files that mean nothing after a crash of the machine: written often, so they are not flushed to the disk. Blocking.

import Glibc

/// Whenever the writer is killed, a later reader finds the old text or the new one, never half of it.
package enum PassingFile {
    package static func write(_ path: String, _ text: String, mode: UInt32 = 0o600) throws(FileError) {
        let bytes = Array(text.utf8)
        if overwrite(path, with: bytes, mode: mode) { return }
        let temporary = path + ".new"
        let fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, mode)
        guard fd >= 0 else { throw FileError("create", temporary, .last) }
        defer { close(fd) }
        // Overrides the umask. Some file systems have no modes, which is not an error here.
        _ = fchmod(fd, mode)
        do throws(FileError) {
            try DurableFile.append(bytes[...], to: fd, temporary)
            guard rename(temporary, path) == 0 else { throw FileError("replace", path, .last) }
        } catch {
            unlink(temporary)
            throw error
        }
    }

    /// A text of the same length goes into the file itself: ext4 answers a rename over a file with a write to the disk. Linux
    /// ends a killed writer between two pages only, so the text has to fit into one. A file with a second hard link is
    /// replaced instead, so that a linked copy of the directory keeps its own text.
    private static func overwrite(_ path: String, with bytes: [UInt8], mode: UInt32) -> Bool {
        let fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard fd >= 0 else { return false }
        defer { close(fd) }
        var file = stat()
        guard fstat(fd, &file) == 0, file.st_size == bytes.count, file.st_nlink == 1, bytes.count <= 4096 else {
            return false
        }
        if file.st_mode & 0o777 != mode { _ = fchmod(fd, mode) }
        return Glibc.write(fd, bytes, bytes.count) == bytes.count
    }
}
