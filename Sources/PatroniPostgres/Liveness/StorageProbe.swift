// Tests whether the volumes of the data directory and of the WAL complete writes.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A replica responds to queries from memory even if its storage has stalled. Only a write shows that it could replace a
/// primary that has the same problem.
@PostgresActor
final class StorageProbe {
    /// `pg_basebackup` and `pg_rewind` skip files with this prefix.
    private nonisolated static let fileName = "pgsql_tmp.patroni_probe"
    /// How long a completed write counts, so that a volume that is slower than the deadline still passes the next check.
    private static let resultLifetime: Duration = .seconds(3)

    private let time: any TimeSource
    /// Only one write runs at a time, so that a stalled volume blocks only one thread.
    private var pendingWrite: PendingValue<Void>?
    private var succeededAt: Moment?

    init(time: any TimeSource) { self.time = time }

    func isWritable(_ files: ServerFiles, by deadline: Moment) async -> Bool {
        if hasRecentSuccess { return true }
        _ = await (pendingWrite ?? startWrite(to: [files.dataDirectory, files.walDirectory])).value(
            by: deadline, time: time)
        return hasRecentSuccess
    }

    private var hasRecentSuccess: Bool { succeededAt.map { time.now - $0 < Self.resultLifetime } ?? false }

    private func startWrite(to directories: [FilePath]) -> PendingValue<Void> {
        let done = PendingValue<Void>()
        pendingWrite = done
        Task {
            if await offPool({ directories.allSatisfy(Self.syncFile) }) { succeededAt = time.now }
            pendingWrite = nil
            done.resolve(())
        }
        return done
    }

    /// This call blocks.
    private nonisolated static func syncFile(in directory: FilePath) -> Bool {
        let path = directory.appending(fileName)
        defer { unlink(path.string) }
        return (try? AtomicFile.write(path, "\n")) != nil
    }
}
