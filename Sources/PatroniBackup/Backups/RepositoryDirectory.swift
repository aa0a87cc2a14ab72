// Keeps backups from filling a repository on a file system, because WAL archiving would then fail too.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct RepositoryDirectory: Sendable {
    let path: FilePath
    let stanza: String

    /// pgBackRest's exit status if another process is taking a backup.
    private static let lockErrorStatus: Int32 = 50

    /// Runs a backup that is expected to need `size`. If it fails, its files are removed.
    func guardBackup(needing size: ByteCount, _ backUp: @escaping @Sendable () async throws(BackupError) -> Void)
        async throws(BackupError)
    {
        let reserve = try await offPool { () throws(BackupError) in
            let reserve = DiskReserve(for: [path])
            if (try? reserve.requireRoom(for: size, hint: "")) == nil { removeIncompleteBackups() }
            try reserve.requireRoom(for: size, hint: "Enlarge the repository's volume, or expire old backups.")
            return reserve
        }
        do { try await reserve.protect(from: "the backup", time: SystemClock(), backUp) } catch {
            // After a cancellation, the next leader might already be writing a backup.
            if !Task.isCancelled, error.exitStatus != Self.lockErrorStatus {
                await offPool { removeIncompleteBackups() }
            }
            throw error
        }
    }

    /// A backup is complete once it has its manifest. A listed backup whose manifest is lost is kept. This call blocks.
    private func removeIncompleteBackups() {
        let backups = path.appending("backup/\(stanza)")
        let history = backups.appending("backup.history")
        for label in (try? FileReading.entryNames(in: backups)) ?? [] where label.first?.isNumber == true {
            let completed = (try? FileReading.entryNames(in: history.appending(String(label.prefix(4))))) ?? []
            guard !completed.contains(where: { $0.hasPrefix(label + ".manifest") }),
                let files = try? FileReading.entryNames(in: backups.appending(label)),
                !files.contains("backup.manifest")
            else { continue }
            try? FileTree.remove(backups.appending(label))
        }
    }
}
