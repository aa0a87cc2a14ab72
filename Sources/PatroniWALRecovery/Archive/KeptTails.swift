// Stores lost WAL and its metadata in one directory per diverged WAL tail, created atomically. All functions block.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct KeptTails: Sendable {
    /// The candidate root directories. The first writable one is used.
    let places: [FilePath]

    static let record = "lost.json"
    private static let unfinished = ".unfinished"

    /// If `wal` is a symbolic link, a directory next to its target is the second candidate, because the parent of the
    /// data directory might not be writable.
    init(data: FilePath, wal: FilePath, directory: FilePath?) {
        if let directory {
            places = [directory]
        } else {
            let other = FileReading.link(wal).flatMap { _ in FileReading.realPath(wal) }
            places = [data.appendingSuffix(".lost")] + (other.map { [$0.appendingSuffix(".lost")] } ?? [])
        }
    }

    /// Returns all readable entries, newest first.
    func all() -> [(folder: FilePath, tail: LostTail)] {
        folders.compactMap { folder in Self.readRecord(in: folder).map { (folder, $0) } }.sorted {
            $0.tail.at > $1.tail.at
        }
    }

    /// Returns a placeholder entry for each directory whose record is missing or damaged.
    func unreadable(member: MemberName) -> [LostTail] {
        folders.compactMap { folder in
            let parts = folder.fileName.split(separator: "-")
            guard parts.count == 3, let timeline = UInt32(parts[1]), let fork = UInt64(parts[2], radix: 16),
                Self.readRecord(in: folder) == nil
            else { return nil }
            var tail = LostTail(
                member: member, at: WallTime(microseconds: 0), timeline: Timeline(timeline), fork: LSN(fork))
            tail.problems = ["could not read \"\(folder)/\(Self.record)\""]
            return tail
        }
    }

    static func readRecord(in folder: FilePath) -> LostTail? {
        guard let bytes = try? FileReading.bytes(folder.appending(record), limit: 64 << 20),
            var tail = LostTail(json: try? JSON.parse(bytes))
        else { return nil }
        // The directory might have been moved.
        if tail.folder != nil { tail.folder = folder.string }
        return tail
    }

    private var folders: [FilePath] {
        places.flatMap { place in
            ((try? FileReading.names(in: place)) ?? []).filter { !$0.hasSuffix(Self.unfinished) }.map {
                place.appending($0)
            }
        }
    }

    /// Returns the first writable root directory, after removing the remains of interrupted attempts from it.
    func prepare() throws(FileError) -> FilePath {
        var problem: FileError?
        for place in places {
            do throws(FileError) {
                try FileTree.create(place)
                for name in try FileReading.names(in: place) where name.hasSuffix(Self.unfinished) {
                    try FileTree.remove(place.appending(name))
                }
                guard Machine.mayWrite(place) else { throw FileError("write to", place, Errno(EACCES)) }
                return place
            } catch { problem = problem ?? error }
        }
        throw problem ?? FileError("create", places.first ?? "", Errno(EACCES))
    }

    /// Writes an entry and returns the tail as stored. `files` lists the file names in `wal` and the number of bytes to
    /// copy from each.
    func write(
        _ tail: LostTail, _ tables: KeptTables?, in place: FilePath, _ files: [(name: String, count: Int)],
        from wal: FilePath,
        _ permission: Permission = Permission()
    )
        throws(FileError)
        -> LostTail
    {
        let parts = tail.at.parts()
        let day = "\(parts.year.padded(4))\(parts.month.padded(2))\(parts.day.padded(2))"
        let name =
            "\(day)T\(parts.hour.padded(2))\(parts.minute.padded(2))\(parts.second.padded(2))"
            + "-\(tail.timeline)-\(String(tail.fork.rawValue, radix: 16, uppercase: true))"
        let (folder, temporary) = (place.appending(name), place.appending("\(name)\(Self.unfinished)"))
        var tail = tail
        tail.folder = files.isEmpty ? nil : folder.string
        do throws(FileError) {
            try FileTree.remove(temporary)
            try FileTree.create(temporary)
            for file in files {
                if permission.isCalledOff { throw FileError("copy", FilePath(file.name), Errno(ECANCELED)) }
                try FileCopy.make(temporary.appending(file.name), from: wal.appending(file.name), first: file.count)
            }
            if !files.isEmpty { try tables?.write(in: temporary) }
            try AtomicFile.write(temporary.appending(Self.record), tail.json.text(.spaced) + "\n")
            try FileTree.remove(folder)
            try DurableFile.move(temporary, to: folder)
        } catch {
            try? FileTree.remove(temporary)
            throw error
        }
        return tail
    }

    /// Replaces the metadata of a tail whose WAL is already stored.
    static func rewrite(_ tail: LostTail, _ tables: KeptTables, in folder: FilePath) throws(FileError) {
        try tables.write(in: folder)
        try AtomicFile.write(folder.appending(record), tail.json.text(.spaced) + "\n")
    }

    // MARK: limits

    /// Removes expired entries, and then the oldest WAL until another `room` bytes fit within `limit`. Returns log
    /// messages.
    func trim(_ limit: Int, days: Int, room: Int = 0, now: WallTime) -> [String] {
        var done: [String] = []
        var left = max(0, limit - room)
        for (folder, tail) in all() {
            if now - tail.at > .seconds(days * 86400) {
                if (try? FileTree.remove(folder)) != nil {
                    done.append("removed \(folder): it is older than \(days) days")
                }
                continue
            }
            let size = Self.size(of: folder)
            if size <= left {
                left -= size
                continue
            }
            left = 0
            guard tail.folder != nil else { continue }
            do throws(FileError) {
                var tail = tail
                tail.folder = nil
                tail.problems.append("its WAL was removed to make room (postgresql.lost_wal.size)")
                try AtomicFile.write(folder.appending(Self.record), tail.json.text(.spaced) + "\n")
                for name in try FileReading.names(in: folder) where name != Self.record {
                    try FileTree.remove(folder.appending(name))
                }
                done.append("removed the WAL in \(folder): there is more than postgresql.lost_wal.size allows")
            } catch { done.append("\(error)") }
        }
        return done
    }

    private static func size(of folder: FilePath) -> Int {
        ((try? FileReading.names(in: folder)) ?? []).reduce(0) { $0 + FileReading.space(of: folder.appending($1)) }
    }
}
