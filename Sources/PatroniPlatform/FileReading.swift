// Reads files and directories, with size limits. All functions block and must run off the cooperative pool.

import Glibc
import SystemPackage

/// A failed file operation, with its path and cause.
package struct FileError: Error, Sendable, Hashable, CustomStringConvertible {
    package var operation: String
    package var path: FilePath
    package var cause: Cause

    package enum Cause: Sendable, Hashable, CustomStringConvertible {
        case system(Errno)
        case largerThan(Int)
        case damaged
        case notUTF8

        package var description: String {
            switch self {
            case .system(let code): code.description
            case .largerThan(let limit): "the file is larger than \(limit) bytes"
            case .damaged: "the file is damaged"
            case .notUTF8: "the file is not UTF-8 text. HINT: Save it with the encoding UTF-8."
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

    package var description: String { "could not \(operation) \"\(path)\": \(cause)" }
}

/// The type of a file system entry.
package enum FileKind: Sendable, Hashable {
    case file, directory, link, other
}

/// Read-only file operations.
package enum FileReading {
    /// Reads the whole file. Throws if it is larger than `limit`.
    package static func bytes(_ path: FilePath, limit: Int = 1 << 20) throws(FileError) -> [UInt8] {
        let fd = try openForReading(path)
        defer { close(fd) }
        return try bytes(of: fd, named: path, limit: limit)
    }

    /// Reads an open descriptor, such as standard input, until EOF. Throws if there are more than `limit` bytes.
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

    /// Reads the file as text, replacing invalid UTF-8 sequences.
    package static func text(_ path: FilePath, limit: Int = 1 << 20) throws(FileError) -> String {
        String(decoding: try bytes(path, limit: limit), as: UTF8.self)
    }

    /// Reads a file that a user has written, without its byte order mark. Throws unless it is UTF-8 text.
    package static func userText(_ path: FilePath, limit: Int = 1 << 20) throws(FileError) -> String {
        let bytes = try bytes(path, limit: limit).trimmingPrefix("\u{FEFF}".utf8)
        guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
            throw FileError("read", path, .notUTF8)
        }
        return text
    }

    /// Reads up to `limit` bytes from the end of a file of any size.
    package static func tail(of path: FilePath, atMost limit: Int) throws(FileError) -> [UInt8] {
        let fd = try openForReading(path)
        defer { close(fd) }
        let size = lseek(fd, 0, SEEK_END)
        guard size >= 0 else { throw FileError("read", path, .last) }
        return try readRange(of: fd, named: path, from: max(0, Int(size) - limit), count: limit)
    }

    /// Reads up to `count` bytes starting at `offset`.
    package static func readRange(of path: FilePath, from offset: Int, count: Int) throws(FileError) -> [UInt8] {
        let fd = try openForReading(path)
        defer { close(fd) }
        return try readRange(of: fd, named: path, from: offset, count: count)
    }

    /// Opens a file for reading. The caller must close the descriptor.
    static func openForReading(_ path: FilePath) throws(FileError) -> Int32 {
        let fd = open(path.string, O_RDONLY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open", path, .last) }
        return fd
    }

    private static func readRange(of fd: Int32, named path: FilePath, from offset: Int, count: Int) throws(FileError)
        -> [UInt8]
    {
        var contents = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let bytesRead = contents[filled...].withUnsafeMutableBytes {
                pread(fd, $0.baseAddress, $0.count, off_t(offset + filled))
            }
            if bytesRead < 0, errno == EINTR { continue }
            if bytesRead < 0 { throw FileError("read", path, .last) }
            if bytesRead == 0 { break }
            filled += bytesRead
        }
        return Array(contents[..<filled])
    }

    /// Returns the sorted entries of a directory, without `.` and `..`.
    package static func entryNames(in directory: FilePath) throws(FileError) -> [String] {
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

    /// Returns the target of a symbolic link, or nil if the path is not a link.
    package static func linkTarget(_ path: FilePath) -> FilePath? { rawLinkTarget(path).map { FilePath($0) } }

    /// Returns the target of a symbolic link exactly as it is stored, including repeated and trailing separators.
    package static func rawLinkTarget(_ path: FilePath) -> String? { rawLinkTarget(at: path.string) }

    static func rawLinkTarget(at path: String) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        return readlink(path, &buffer, buffer.count - 1) < 0 ? nil : String(cString: buffer)
    }

    /// Returns the path with all symbolic links resolved, or nil if it does not exist.
    package static func realPath(_ path: FilePath) -> FilePath? {
        guard let resolved = realpath(path.string, nil) else { return nil }
        defer { free(resolved) }
        return FilePath(String(cString: resolved))
    }

    /// Resolves the symbolic links in the part of the path that exists, and appends the rest unchanged.
    package static func resolvingLinksInExistingPart(of path: FilePath) -> FilePath {
        if let resolved = realPath(path) { return resolved }
        return path.parent == path ? path : resolvingLinksInExistingPart(of: path.parent).appending(path.fileName)
    }

    /// Returns the type of the entry, or nil if it does not exist. Symbolic links are followed unless `followsLinks` is
    /// false.
    package static func kind(_ path: FilePath, followsLinks: Bool = true) throws(FileError) -> FileKind? {
        guard let info = try status(path, followsLinks: followsLinks) else { return nil }
        return switch info.st_mode & S_IFMT {
        case S_IFREG: .file
        case S_IFDIR: .directory
        case S_IFLNK: .link
        default: .other
        }
    }

    /// Returns whether the path exists. Any error, such as a missing permission, gives false.
    package static func exists(_ path: FilePath) -> Bool { access(path.string, F_OK) == 0 }

    /// Returns whether both paths refer to the same file or directory.
    package static func areSameFile(_ one: FilePath, _ other: FilePath) -> Bool {
        guard let one = try? status(one, followsLinks: true), let other = try? status(other, followsLinks: true) else {
            return false
        }
        return one.st_dev == other.st_dev && one.st_ino == other.st_ino
    }

    static func status(_ path: FilePath, followsLinks: Bool) throws(FileError) -> stat? {
        var info = stat()
        if (followsLinks ? stat(path.string, &info) : lstat(path.string, &info)) == 0 { return info }
        let error = FileError("stat", path, .last)
        if error.isNotFound { return nil }
        throw error
    }
}
