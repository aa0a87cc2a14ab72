// Removes empty lock files, which a power failure can leave behind. PostgreSQL refuses to start while such a file
// exists.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct BlankLockFiles: Sendable {
    var dataDirectory: FilePath
    var time: any TimeSource = SystemClock()

    /// How long a lock file must stay blank before it is removed. The wait protects a starting server, which fills its
    /// lock file immediately after creating it.
    private static let delayBeforeRemoval: Duration = .seconds(1)

    /// Returns the socket lock files in `directories`, which is a value of `unix_socket_directories`.
    static func socketLocks(in directories: String, port: Int) -> [FilePath] {
        directories.split(separator: ",").map { $0.trimmed.filter { $0 != "\"" } }.map { FilePath($0) }
            .filter(\.isAbsolute).map { $0.appending(".s.PGSQL.\(port).lock") }
    }

    /// Removes `postmaster.pid` and the files in `socketLocks` if they are empty or filled with zeros, and returns the
    /// removed paths. Nothing is removed if a server might be running in the data directory.
    func remove(socketLocks: [FilePath] = []) async -> [FilePath] {
        let paths = [dataDirectory.appending("postmaster.pid")] + socketLocks
        let blank = await offPool { paths.filter(Self.isBlank).map { (path: $0, stamp: FileStamp($0)) } }
        if blank.isEmpty { return [] }
        let settled = time.now + Self.delayBeforeRemoval
        await time.sleep(until: settled)
        // Remove nothing if the task was cancelled, which ends the sleep early.
        guard time.now >= settled else { return [] }
        return await offPool { () -> [FilePath] in
            guard PIDStatus.searchProcessTable(dataDirectory) == .noProcess else { return [] }
            return blank.filter { FileStamp($0.path) == $0.stamp && Self.isBlank($0.path) }.map(\.path)
                .filter { (try? DurableFile.remove($0)) != nil }
        }
    }

    private static func isBlank(_ path: FilePath) -> Bool {
        (try? FileReading.bytes(path, limit: 8192))?.allSatisfy { $0 == 0 } ?? false
    }
}
