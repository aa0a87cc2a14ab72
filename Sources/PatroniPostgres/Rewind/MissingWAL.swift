// Identifies the WAL segments that must be fetched for a pg_rewind that cannot restore them itself (HA-242).

import PatroniPlatform
import SystemPackage

enum MissingWAL {
    /// Returns the segment that pg_rewind could not open according to its output, or nil if it failed for another
    /// reason.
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
