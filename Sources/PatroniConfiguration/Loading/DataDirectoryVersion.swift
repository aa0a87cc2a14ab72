// The major version of a data directory, and the binaries for it.

import PatroniPlatform
import PatroniSupport
import SystemPackage

package enum DataDirectoryVersion {
    /// Returns the major version, such as 15, or nil if `PG_VERSION` is missing or invalid (HA-319, HA-390). This call
    /// blocks.
    package static func read(_ dataDirectory: FilePath) -> Int? {
        guard let text = try? FileReading.text(dataDirectory.appending("PG_VERSION"), limit: 64) else { return nil }
        // Before PostgreSQL 10, the major version had two parts, as in 9.6.
        return Int(text.trimmed.prefix { $0 != "." })
    }

    /// Returns `directory` with its version number replaced by that of the data directory, as in
    /// `/usr/lib/postgresql/15/bin`. Returns nil if there is no data or no such directory. This call blocks.
    package static func binDirectory(like directory: FilePath, for dataDirectory: FilePath) -> FilePath? {
        var names = directory.components.map(\.string)
        guard let version = read(dataDirectory), let index = names.lastIndex(where: { Int($0) != nil }) else {
            return nil
        }
        names[index] = String(version)
        let result = names.reduce(FilePath(root: directory.root)) { $0.appending($1) }
        return FileReading.exists(result) ? result : nil
    }
}
