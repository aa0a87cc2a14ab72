// Finds and deletes the relation files that an interrupted pg_rewind might have changed.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// pg_rewind copies every file that the target lacks, and every file that is not a relation. Without the changed relation
/// files, another run therefore keeps no block of the earlier source.
enum RewoundRelations {
    /// The clocks of two file servers can differ.
    private static let clockMargin = Duration.seconds(60)

    /// The tablespaces must be isolated (``RewindTablespaces``). This call blocks.
    static func remove(in dataDirectory: FilePath, modifiedSince start: WallTime) throws(FileError) {
        var parents = [dataDirectory.appending("base")]
        for tablespace in try entries(in: dataDirectory.appending("pg_tblspc")) {
            parents += try entries(in: tablespace).filter { $0.fileName.hasPrefix("PG_") }
        }
        var databases = [dataDirectory.appending("global")]
        for parent in parents { databases += try entries(in: parent) }
        for database in databases {
            let changed = try entries(in: database).filter { file in
                file.fileName.first?.isNumber == true
                    && FileReading.modificationTime(file).map { $0 + clockMargin >= start } != false
            }
            for file in changed { try DurableFile.remove(file) }
            if !changed.isEmpty { try DurableFile.syncDirectory(database) }
        }
    }

    private static func entries(in directory: FilePath) throws(FileError) -> [FilePath] {
        try FileReading.kind(directory) == .directory
            ? FileReading.entryNames(in: directory).map(directory.appending) : []
    }
}
