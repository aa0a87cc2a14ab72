// Finds the name of a missing WAL segment in pg_rewind's error output, so that the agent can fetch the segment from the
// archive (HA-242).

import PatroniPlatform
import SystemPackage

enum MissingWAL {
    /// Returns the name of the WAL segment that pg_rewind reported it could not open, or nil if the output reports no
    /// such segment.
    static func segment(inOutput text: String) -> String? {
        for line in text.split(separator: "\n") {
            guard let start = line.firstRange(of: "could not open file \"") else { continue }
            let path = FilePath(String(line[start.upperBound...].prefix { $0 != "\"" }))
            let name = path.fileName
            guard path.parent.fileName == "pg_wal",
                OfflineWALArchiver.isSegmentFileName(name), name.count == 24
            else { continue }
            return name
        }
        return nil
    }
}
