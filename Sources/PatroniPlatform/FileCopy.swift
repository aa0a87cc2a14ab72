// Copies files, using reflinks if the file system supports them, and syncs the copy. All functions block and must run
// off the cooperative pool.

import CPlatform
import Glibc
import SystemPackage

package enum FileCopy {
    /// Creates a file of the same size as `source` and copies its first `count` bytes. The rest of the file is a hole.
    package static func createSparseCopy(
        at path: FilePath, of source: FilePath, copyingFirstBytes count: Int, mode: UInt32 = 0o600
    ) throws(FileError) {
        let input = try FileReading.openForReading(source)
        defer { close(input) }
        let output = open(path.string, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard output >= 0 else { throw FileError("create", path, .last) }
        defer { close(output) }
        if mode != 0o600, fchmod(output, mode) != 0 { throw FileError("set permissions on", path, .last) }
        var info = stat()
        guard fstat(input, &info) == 0 else { throw FileError("stat", source, .last) }
        let size = Int(info.st_size)
        try copy(min(count, size), from: input, source, to: output, path)
        guard ftruncate(output, off_t(size)) == 0 else { throw FileError("set the size of", path, .last) }
        guard fsync(output) == 0 else { throw FileError("fsync", path, .last) }
    }

    private static func copy(
        _ count: Int, from input: Int32, _ source: FilePath, to output: Int32, _ path: FilePath
    ) throws(FileError) {
        var remaining = count
        // Try an in-kernel copy first, which uses reflinks if possible and never passes the data through this process.
        while remaining > 0 {
            let done = cplatform_copy_range(input, output, remaining)
            if done < 0, errno == EINTR { continue }
            if done < 0, errno == ENOSPC || errno == EDQUOT || errno == EIO { throw FileError("write", path, .last) }
            // An in-kernel copy is not supported between these file systems, so the rest is copied with read and write.
            if done <= 0 { break }
            remaining -= done
        }
        var buffer = [UInt8](repeating: 0, count: min(remaining, 1 << 20))
        while remaining > 0 {
            let bytesRead = read(input, &buffer, min(remaining, buffer.count))
            if bytesRead < 0, errno == EINTR { continue }
            if bytesRead < 0 { throw FileError("read", source, .last) }
            if bytesRead == 0 { return }
            try DurableFile.append(buffer[..<bytesRead], to: output, path)
            remaining -= bytesRead
        }
    }
}

extension FileReading {
    /// Returns the number of bytes that a file occupies on disk, or 0 if it does not exist.
    package static func allocatedSize(of path: FilePath) -> Int {
        ((try? status(path, followsLinks: false)) ?? nil).map { Int($0.st_blocks) * 512 } ?? 0
    }
}
