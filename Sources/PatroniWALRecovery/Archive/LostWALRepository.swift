// Stores diverged WAL and its metadata where a rewind or reinitialization cannot destroy them. Each divergence has its
// own directory, which is created atomically. All functions block.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package struct LostWALRepository: Sendable {
    /// The directories in which diverged WAL can be stored, in order of preference. The first writable one is used.
    package let candidateRootDirectories: [FilePath]

    static let metadataFileName = "lost.json"
    private static let unfinishedSuffix = ".unfinished"

    /// Chooses the storage location: `directory` if given, and otherwise `<data>.lost`. If that default is not writable,
    /// it is `<link target>.lost` if `wal` is a symbolic link, or else a directory in the user's home.
    package init(data: FilePath, wal: FilePath, directory: FilePath?) {
        if let directory {
            candidateRootDirectories = [directory]
        } else {
            let other = FileReading.linkTarget(wal).flatMap { _ in FileReading.realPath(wal) }
            candidateRootDirectories =
                [data.appendingSuffix(".lost")] + (other.map { [$0.appendingSuffix(".lost")] } ?? [])
                + [SystemInfo.homeDirectory.appending("patroni.lost").appending(data.components)]
        }
    }

    /// Returns every stored record of diverged WAL that can be read, with its directory, newest first.
    func storedRecords() -> [(folder: FilePath, tail: DivergedWAL)] {
        directories.compactMap { directory in Self.readMetadata(in: directory).map { (directory, $0) } }.sorted {
            $0.tail.discardedAt > $1.tail.discardedAt
        }
    }

    /// Returns a placeholder record for each directory whose `lost.json` is missing or damaged.
    func unreadableRecords(member: MemberName) -> [DivergedWAL] {
        directories.compactMap { directory in
            let parts = directory.fileName.split(separator: "-")
            guard parts.count == 3, let timeline = UInt32(parts[1]), let fork = UInt64(parts[2], radix: 16),
                Self.readMetadata(in: directory) == nil
            else { return nil }
            var divergedWAL = DivergedWAL(
                member: member, discardedAt: WallTime(microseconds: 0), commonTimeline: Timeline(timeline),
                forkLSN: LSN(fork))
            divergedWAL.problems = ["could not read \"\(directory)/\(Self.metadataFileName)\""]
            return divergedWAL
        }
    }

    static func readMetadata(in directory: FilePath) -> DivergedWAL? {
        guard let bytes = try? FileReading.bytes(directory.appending(metadataFileName), limit: 64 << 20),
            var divergedWAL = DivergedWAL(json: try? JSON.parse(bytes))
        else { return nil }
        // Replace the path stored in the record with the actual path, because the directory might have been moved.
        if divergedWAL.preservedWALDirectory != nil { divergedWAL.preservedWALDirectory = directory.string }
        return divergedWAL
    }

    private var directories: [FilePath] {
        candidateRootDirectories.flatMap { root in
            ((try? FileReading.entryNames(in: root)) ?? []).filter { !$0.hasSuffix(Self.unfinishedSuffix) }.map {
                root.appending($0)
            }
        }
    }

    /// Returns the first writable root directory, after removing the remains of interrupted attempts from it.
    func prepareWritableRoot() throws(FileError) -> FilePath {
        var problem: FileError?
        for root in candidateRootDirectories {
            do throws(FileError) {
                try FileTree.create(root)
                for name in try FileReading.entryNames(in: root) where name.hasSuffix(Self.unfinishedSuffix) {
                    try FileTree.remove(root.appending(name))
                }
                guard SystemInfo.isWritable(root) else { throw FileError("write to", root, Errno(EACCES)) }
                return root
            } catch { problem = problem ?? error }
        }
        throw problem ?? FileError("create", candidateRootDirectories.first ?? "", Errno(EACCES))
    }

    /// Stores the diverged WAL and its metadata in a new directory below `root`, and returns the record as it was
    /// stored. `files` lists the file names in `wal` and the number of bytes to copy from each.
    func save(
        _ divergedWAL: DivergedWAL, tableDefinitions tables: CatalogSnapshotFiles?, in root: FilePath,
        copying files: [(name: String, count: Int)],
        from wal: FilePath,
        jobToken permission: JobToken = JobToken()
    )
        throws(FileError)
        -> DivergedWAL
    {
        let parts = divergedWAL.discardedAt.calendarParts()
        let day = "\(parts.year.zeroPadded(4))\(parts.month.zeroPadded(2))\(parts.day.zeroPadded(2))"
        let name =
            "\(day)T\(parts.hour.zeroPadded(2))\(parts.minute.zeroPadded(2))\(parts.second.zeroPadded(2))"
            + "-\(divergedWAL.commonTimeline)-\(String(divergedWAL.forkLSN.rawValue, radix: 16, uppercase: true))"
        let (directory, temporary) = (root.appending(name), root.appending("\(name)\(Self.unfinishedSuffix)"))
        var divergedWAL = divergedWAL
        divergedWAL.preservedWALDirectory = files.isEmpty ? nil : directory.string
        do throws(FileError) {
            try FileTree.remove(temporary)
            try FileTree.create(temporary)
            for file in files {
                if permission.isCancelled { throw FileError("copy", FilePath(file.name), Errno(ECANCELED)) }
                try FileCopy.createSparseCopy(
                    at: temporary.appending(file.name), of: wal.appending(file.name), copyingFirstBytes: file.count)
            }
            if !files.isEmpty { try tables?.write(in: temporary) }
            try AtomicFile.write(
                temporary.appending(Self.metadataFileName), divergedWAL.json.text(.spaceAfterSeparators) + "\n")
            try FileTree.remove(directory)
            try DurableFile.move(temporary, to: directory)
        } catch {
            try? FileTree.remove(temporary)
            throw error
        }
        return divergedWAL
    }

    /// Replaces the metadata and the table definitions of diverged WAL that is already stored.
    static func replaceMetadata(
        _ divergedWAL: DivergedWAL, tableDefinitions tables: CatalogSnapshotFiles, in directory: FilePath
    ) throws(FileError) {
        try tables.write(in: directory)
        try AtomicFile.write(directory.appending(metadataFileName), divergedWAL.json.text(.spaceAfterSeparators) + "\n")
    }

    // MARK: Retention

    /// Deletes records that are older than `days`. Then deletes the oldest stored WAL until `reservingBytes` more bytes
    /// fit within the size limit. Returns a log message for each deletion.
    func enforceRetention(sizeLimit limit: Int, days: Int, reservingBytes: Int = 0, now: WallTime) -> [String] {
        var messages: [String] = []
        var remaining = max(0, limit - reservingBytes)
        for (directory, divergedWAL) in storedRecords() {
            if now - divergedWAL.discardedAt > .seconds(days * 86400) {
                if (try? FileTree.remove(directory)) != nil {
                    messages.append("removed \"\(directory)\": older than the retention period of \(days) days")
                }
                continue
            }
            let size = Self.size(of: directory)
            if size <= remaining {
                remaining -= size
                continue
            }
            remaining = 0
            guard divergedWAL.preservedWALDirectory != nil else { continue }
            do throws(FileError) {
                var divergedWAL = divergedWAL
                divergedWAL.preservedWALDirectory = nil
                divergedWAL.problems.append("the saved WAL was removed to stay within postgresql.lost_wal.size")
                try AtomicFile.write(
                    directory.appending(Self.metadataFileName), divergedWAL.json.text(.spaceAfterSeparators) + "\n")
                for name in try FileReading.entryNames(in: directory) where name != Self.metadataFileName {
                    try FileTree.remove(directory.appending(name))
                }
                messages.append("removed the saved WAL in \"\(directory)\" to stay within postgresql.lost_wal.size")
            } catch { messages.append("\(error)") }
        }
        return messages
    }

    var usedBytes: Int { storedRecords().reduce(0) { $0 + Self.size(of: $1.0) } }

    private static func size(of directory: FilePath) -> Int {
        ((try? FileReading.entryNames(in: directory)) ?? []).reduce(0) {
            $0 + FileReading.allocatedSize(of: directory.appending($1))
        }
    }
}
