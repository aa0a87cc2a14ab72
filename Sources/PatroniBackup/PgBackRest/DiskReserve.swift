// Keeps a recovery or a backup from filling a file system that the live server or its archiver writes to.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The space that must stay free on each file system: 5%, but at most 1 GB. The synchronous members block.
struct DiskReserve: Sendable {
    /// One existing directory on each file system.
    private var directories: [FilePath] = []

    init(for destinations: [FilePath]) {
        for var path in destinations {
            while !FileReading.exists(path), path.parent != path { path = path.parent }
            if directories.contains(where: { FileStamp.areOnSameFileSystem($0, path) == true }) { continue }
            directories.append(path)
        }
    }

    private static func usableBytes(at directory: FilePath) -> Int64? {
        guard let space = try? FileSystemSpace.at(directory) else { return nil }
        return Int64(clamping: space.availableBytes) - Int64(min(space.totalBytes / 20, 1 << 30))
    }

    /// Only the total is checked, because the repository does not report the size of each tablespace.
    func requireRoom(for size: ByteCount, hint: String) throws(BackupError) {
        let usable = ByteCount(directories.compactMap(Self.usableBytes).map { max(0, $0) }.reduce(0, +))
        guard usable < size, let first = directories.first else { return }
        throw BackupError(
            """
            not enough disk space in "\(first)": the backup needs \(size.humanReadable), and \(usable.humanReadable) \
            are available
            """, hint: hint)
    }

    /// Runs `body`, and cancels it if the reserve is used up.
    func protect(
        from activity: String, time: any TimeSource, _ body: @escaping @Sendable () async throws(BackupError) -> Void
    ) async throws(BackupError) {
        let failure = await withTaskGroup(of: BackupError?.self) { group in
            group.addTask {
                do throws(BackupError) { try await body() } catch { return error }
                return nil
            }
            group.addTask {
                while !Task.isCancelled {
                    if let full = await offPool({ directories.first { Self.usableBytes(at: $0) ?? 0 < 0 } }) {
                        return BackupError(
                            "stopped \(activity): the file system of \"\(full)\" is almost full",
                            hint: "Free up disk space.")
                    }
                    await time.sleep(until: time.now + .milliseconds(200))
                }
                return BackupError("\(activity) was cancelled")
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        if let failure { throw failure }
    }
}
