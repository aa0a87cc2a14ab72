// Keeps backups from filling a repository on a file system, because WAL archiving would then fail too.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct RepositoryDirectory: Sendable {
    let path: FilePath
    let stanza: String
    /// Returns whether this member is still the primary of the stanza's owner. Otherwise an incomplete backup might be
    /// running elsewhere.
    let isWriter: @Sendable () async -> Bool

    /// pgBackRest's exit status if another process is taking a backup.
    private static let lockErrorStatus: Int32 = 50
    private static let discardedPrefix = "patroni-discarded-"

    /// Runs a backup that is expected to need `size`. If it fails, its files are removed.
    func guardBackup(needing size: ByteCount, _ backUp: @escaping @Sendable () async throws(BackupError) -> Void)
        async throws(BackupError)
    {
        let reserve = await offPool { DiskReserve(for: [path]) }
        func requireRoom() async throws(BackupError) {
            try await offPool { () throws(BackupError) in
                try reserve.requireRoom(
                    for: size,
                    hint: "Enlarge the repository's volume, or expire old backups as described in backups.md.")
            }
        }
        if (try? await requireRoom()) == nil {
            await cleanUp()
            try await requireRoom()
        }
        do { try await reserve.protect(from: "the backup", time: SystemClock(), backUp) } catch {
            if error.exitStatus != Self.lockErrorStatus { await cleanUp() }
            throw error
        }
    }

    /// The directories are renamed first, because their deletion can outlast this member's leadership.
    private func cleanUp() async {
        guard await isWriter(), !Task.isCancelled else { return }
        let backups = path.appending("backup/\(stanza)")
        await offPool {
            for label in incompleteBackups(in: backups) {
                try? DurableFile.move(backups.appending(label), to: backups.appending(Self.discardedPrefix + label))
            }
            for name in (try? FileReading.entryNames(in: backups)) ?? [] where name.hasPrefix(Self.discardedPrefix) {
                try? FileTree.remove(backups.appending(name))
            }
        }
    }

    /// A backup is complete once it has its manifest. A listed backup whose manifest is lost is kept. This call blocks.
    private func incompleteBackups(in backups: FilePath) -> [String] {
        ((try? FileReading.entryNames(in: backups)) ?? []).filter { label in
            let completed = try? FileReading.entryNames(in: backups.appending("backup.history/\(label.prefix(4))"))
            return label.first?.isNumber == true && completed?.contains { $0.hasPrefix(label + ".manifest") } != true
                && (try? FileReading.entryNames(in: backups.appending(label)))?.contains("backup.manifest") == false
        }
    }
}
