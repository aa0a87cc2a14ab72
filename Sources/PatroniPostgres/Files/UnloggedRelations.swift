// Finds unlogged relations, which a start as a replica empties.

import PatroniPlatform
import SystemPackage

package enum UnloggedRelations {
    /// Only an unlogged relation has an init fork. Returns true if the directories cannot be listed. This call blocks.
    package static func mightExist(in data: FilePath) -> Bool {
        func entries(_ directory: FilePath) throws(FileError) -> [FilePath] {
            try FileReading.kind(directory) == .file
                ? [] : FileReading.entryNames(in: directory).map(directory.appending)
        }
        do {
            // A tablespace has one directory for each major version.
            let roots =
                try [data.appending("base")]
                + entries(data.appending("pg_tblspc")).flatMap(entries).filter { $0.fileName.hasPrefix("PG_") }
            return try roots.flatMap(entries).contains { try entries($0).contains { $0.fileName.hasSuffix("_init") } }
        } catch { return true }
    }
}
