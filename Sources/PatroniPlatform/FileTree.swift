// Creates and removes directory trees. All functions block and must run off the cooperative pool.

import Glibc
import SystemPackage

/// Recursive directory operations.
package enum FileTree {
    /// Creates a directory and any missing parents. An existing directory keeps its mode.
    package static func create(_ path: FilePath, mode: UInt32 = 0o700) throws(FileError) {
        if try FileReading.kind(path) == .directory { return }
        let parent = path.parent
        if parent != path, parent != "." { try create(parent, mode: mode) }
        if mkdir(path.string, mode) != 0, errno != EEXIST { throw FileError("create directory", path, .last) }
    }

    /// Removes `path` recursively. Symbolic links are removed but never followed.
    package static func remove(_ path: FilePath) throws(FileError) {
        switch try FileReading.kind(path, followsLinks: false) {
        case nil: return
        case .directory:
            try removeContents(path)
            if rmdir(path.string) != 0, errno != ENOENT { throw FileError("remove directory", path, .last) }
        case .file, .link, .other: try DurableFile.remove(path)
        }
    }

    /// Removes the contents of a directory but not the directory itself.
    package static func removeContents(_ path: FilePath) throws(FileError) {
        // `remove` never follows links, so nothing outside `path` is affected.
        for name in try FileReading.entryNames(in: path) { try remove(path.appending(name)) }
    }
}
