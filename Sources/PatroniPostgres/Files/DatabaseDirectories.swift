// The directories of the databases, in all tablespaces.

import PatroniPlatform
import SystemPackage

/// All methods block.
package enum DatabaseDirectories {
    /// Only an unlogged relation has an init fork. Returns true if the directories cannot be listed.
    package static func mightHaveUnloggedRelations(in data: FilePath) -> Bool {
        (try? all(in: data).contains { try entries($0).contains { $0.fileName.hasSuffix("_init") } }) ?? true
    }

    /// Gives a `PG_VERSION` to each database that lacks one. Only a database's default tablespace has that file, and a relation map.
    static func restoreVersionFiles(in data: FilePath) throws(FileError) {
        let version = try FileReading.text(data.appending("PG_VERSION"))
        for directory in try all(in: data) where FileReading.exists(directory.appending("pg_filenode.map")) {
            let file = directory.appending("PG_VERSION")
            if !FileReading.exists(file) { try AtomicFile.write(file, version, mode: GroupAccess.fileMode(in: data)) }
        }
    }

    private static func all(in data: FilePath) throws(FileError) -> [FilePath] {
        // A tablespace has one directory for each major version.
        let tablespaces = try entries(of: entries(data.appending("pg_tblspc"))).filter { $0.fileName.hasPrefix("PG_") }
        return try entries(of: [data.appending("base")] + tablespaces)
    }

    private static func entries(of directories: [FilePath]) throws(FileError) -> [FilePath] {
        Array(try directories.map(entries).joined())
    }

    private static func entries(_ directory: FilePath) throws(FileError) -> [FilePath] {
        try FileReading.kind(directory) == .file ? [] : FileReading.entryNames(in: directory).map(directory.appending)
    }
}
