// Reading files and directories, with a bound on everything. Blocking: call it off the cooperative pool.

import Glibc
import SystemPackage

/// A file that could not be read or written: which one, what was tried, and why.
package struct FileError: Error, Sendable, Hashable, CustomStringConvertible {
    package var operation: String
    package var path: FilePath
    package var cause: Cause

    package enum Cause: Sendable, Hashable, CustomStringConvertible {
        case system(Errno)
        case largerThan(Int)

        package var description: String {
            switch self {
            case .system(let code): code.description
            case .largerThan(let limit): "it is larger than \(limit) bytes"
            }
        }
    }

    package init(_ operation: String, _ path: FilePath, _ cause: Cause) {
        self.operation = operation
        self.path = path
        self.cause = cause
    }

    package init(_ operation: String, _ path: FilePath, _ code: Errno) { self.init(operation, path, .system(code)) }

    package var isNotFound: Bool { cause == .system(.notFound) || cause == .system(Errno(ENOTDIR)) }

    package var description: String { "could not \(operation) \(path): \(cause)" }
}

/// What a path leads to.
package enum FileKind: Sendable, Hashable {
    case file, directory, link, other
}

/// Looking at files.
package enum FileReading {
    /// The whole file; an error when it is larger than `limit`.
    package static func bytes(_ path: FilePath, limit: Int = 1 << 20) throws(FileError) -> [UInt8] {
        let fd = try opened(path)
        defer { close(fd) }
        return try bytes(of: fd, named: path, limit: limit)
    }

    /// The same of a descriptor that is open, such as standard input.
    package static func bytes(of fd: Int32, named path: FilePath, limit: Int) throws(FileError) -> [UInt8] {
        var contents: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: min(limit + 1, 16384))
        while true {
            let count = read(fd, &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw FileError("read", path, .last) }
            if count == 0 { return contents }
            contents += chunk[..<count]
            if contents.count > limit { throw FileError("read", path, .largerThan(limit)) }
        }
    }

    /// The file as text; bytes that are no UTF-8 are replaced.
    package static func text(_ path: FilePath, limit: Int = 1 << 20) throws(FileError) -> String {
        String(decoding: try bytes(path, limit: limit), as: UTF8.self)
    }

    /// The last bytes of a file, however large it is.
    package static func end(of path: FilePath, atMost limit: Int) throws(FileError) -> [UInt8] {
        let fd = try opened(path)
        defer { close(fd) }
        let size = lseek(fd, 0, SEEK_END)
        guard size >= 0 else { throw FileError("read", path, .last) }
        return try part(of: fd, named: path, from: max(0, Int(size) - limit), count: limit)
    }

    /// Up to `count` bytes from the place `offset` on; fewer when the file ends before.
    package static func part(of path: FilePath, from offset: Int, count: Int) throws(FileError) -> [UInt8] {
        let fd = try opened(path)
        defer { close(fd) }
        return try part(of: fd, named: path, from: offset, count: count)
    }

    /// The caller closes the descriptor.
    static func opened(_ path: FilePath) throws(FileError) -> Int32 {
        let fd = open(path.string, O_RDONLY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open", path, .last) }
        return fd
    }

    private static func part(of fd: Int32, named path: FilePath, from offset: Int, count: Int) throws(FileError)
        -> [UInt8]
    {
        var contents = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let found = contents[filled...].withUnsafeMutableBytes {
                pread(fd, $0.baseAddress, $0.count, off_t(offset + filled))
            }
            if found < 0, errno == EINTR { continue }
            if found < 0 { throw FileError("read", path, .last) }
            if found == 0 { break }
            filled += found
        }
        return Array(contents[..<filled])
    }

    /// The entries of a directory without `.` and `..`, sorted.
    package static func names(in directory: FilePath) throws(FileError) -> [String] {
        guard let stream = opendir(directory.string) else { throw FileError("open directory", directory, .last) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                if errno != 0 { throw FileError("read directory", directory, .last) }
                return names.sorted()
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
    }

    /// Where a symbolic link points to; nil when it is none.
    package static func link(_ path: FilePath) -> FilePath? { linkText(path).map { FilePath($0) } }

    /// Returns the target of a symbolic link exactly as it is stored, including repeated and trailing separators.
    package static func linkText(_ path: FilePath) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        return readlink(path.string, &buffer, buffer.count - 1) < 0 ? nil : String(cString: buffer)
    }

    /// The path without any link in it; nil when it leads nowhere.
    package static func realPath(_ path: FilePath) -> FilePath? {
        guard let resolved = realpath(path.string, nil) else { return nil }
        defer { free(resolved) }
        return FilePath(String(cString: resolved))
    }

    /// Where something is or will be: links on the way are followed as far as they lead.
    package static func placeOf(_ path: FilePath) -> FilePath {
        if let resolved = realPath(path) { return resolved }
        return path.parent == path ? path : placeOf(path.parent).appending(path.fileName)
    }

    /// Nil when nothing is there. Links are followed unless `followsLinks` is false.
    package static func kind(_ path: FilePath, followsLinks: Bool = true) throws(FileError) -> FileKind? {
        guard let info = try status(path, followsLinks: followsLinks) else { return nil }
        return switch info.st_mode & S_IFMT {
        case S_IFREG: .file
        case S_IFDIR: .directory
        case S_IFLNK: .link
        default: .other
        }
    }

    /// True when something is there and can be seen; errors count as no.
    package static func exists(_ path: FilePath) -> Bool { access(path.string, F_OK) == 0 }

    /// True when both paths lead to the same file or directory, by whatever way.
    package static func areSame(_ one: FilePath, _ other: FilePath) -> Bool {
        guard let one = try? status(one, followsLinks: true), let other = try? status(other, followsLinks: true) else {
            return false
        }
        return one.st_dev == other.st_dev && one.st_ino == other.st_ino
    }

    static func status(_ path: FilePath, followsLinks: Bool) throws(FileError) -> stat? {
        var info = stat()
        if (followsLinks ? stat(path.string, &info) : lstat(path.string, &info)) == 0 { return info }
        let error = FileError("look at", path, .last)
        if error.isNotFound { return nil }
        throw error
    }
}
