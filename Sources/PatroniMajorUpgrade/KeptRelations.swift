// The relations whose files pg_upgrade has kept, and the hard links that keep them on a replica. All functions block.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Maps the path of each kept relation in the old cluster to its path in the new one, both relative to the data directory.
///
/// It lists relations and not files, because a correct replica can have other segments, sizes and free space maps than
/// its primary. Unlogged relations are omitted, because a replica does not have their contents.
struct KeptRelations: Sendable {
    /// The name of a relation's file, such as `16384_vm.1`.
    private struct FileName {
        let relation: String
        let suffix: String

        init?(_ name: String) {
            let digits = name.utf8.prefix { (0x30...0x39).contains($0) }
            if digits.isEmpty { return nil }
            (relation, suffix) = (String(name[..<digits.endIndex]), String(name[digits.endIndex...]))
        }
    }

    private static let initFork = "_init"

    private var newPaths: [String: String] = [:]
    /// The files of the new cluster that belong to a relation of the old one. It is empty on a replica.
    private(set) var keptFiles: Set<String> = []

    /// Finds the relations by their shared inodes. Throws if one has been modified since `shutdown`, the stamp of the old
    /// control file before pg_upgrade, and not after `now`. The replicas would lack that change.
    init(from old: FilePath, to new: FilePath, unmodifiedSince shutdown: FileStamp, now: FileStamp) throws(FileError) {
        var oldPaths: [FileStamp: String] = [:]
        for directory in try Self.databaseDirectories(in: old) {
            for name in try FileReading.entryNames(in: old.appending(directory)) where FileName(name) != nil {
                let path = "\(directory)/\(name)"
                if let stamp = FileStamp(old.appending(path)) { oldPaths[stamp] = path }
            }
        }
        for directory in try Self.databaseDirectories(in: new) {
            let names = try FileReading.entryNames(in: new.appending(directory)).compactMap(FileName.init)
            for (relation, files) in Dictionary(grouping: names, by: \.relation) {
                let path = "\(directory)/\(relation)"
                guard let source = FileStamp(new.appending(path)).flatMap({ oldPaths[$0] }) else { continue }
                let suffixes = files.map(\.suffix)
                keptFiles.formUnion(suffixes.filter { !$0.hasPrefix(Self.initFork) }.map { path + $0 })
                if suffixes.contains(Self.initFork) { continue }
                newPaths[source] = path
                // A free space map is only a hint.
                for suffix in suffixes where !suffix.hasPrefix("_fsm") {
                    let file = new.appending(path + suffix)
                    guard let stamp = FileStamp(file), oldPaths[stamp] == source + suffix,
                        !stamp.isNewer(than: shutdown) || stamp.isNewer(than: now)
                    else { throw FileError("confirm that the upgrade has not modified", file, .damaged) }
                }
            }
        }
    }

    init(reading file: FilePath) throws(FileError) {
        for line in try FileReading.bytes(file, limit: 1 << 30).split(separator: 0x0A) {
            let paths = line.split(separator: 0x20).map { String(decoding: $0, as: UTF8.self) }
            guard paths.count == 2, !line.contains(UInt8(ascii: ".")) else { throw FileError("parse", file, .damaged) }
            newPaths[paths[0]] = paths[1]
        }
    }

    func write(to file: FilePath) throws(FileError) {
        try AtomicFile.write(file, newPaths.map { "\($0.key) \($0.value)\n" }.joined())
    }

    /// Links every fork and segment that `old` has of the kept relations. The links are not flushed to disk.
    func link(from old: FilePath, to new: FilePath) throws(FileError) {
        var missing = Set(newPaths.keys)
        for directory in try Self.databaseDirectories(in: old) {
            for name in try FileReading.entryNames(in: old.appending(directory)) {
                guard let file = FileName(name), let target = newPaths["\(directory)/\(file.relation)"] else {
                    continue
                }
                let source = "\(old)/\(directory)/\(name)"
                guard Glibc.link(source, "\(new)/\(target)\(file.suffix)") == 0 else {
                    throw FileError("create a hard link to", FilePath(source), .last)
                }
                if file.suffix.isEmpty { missing.remove("\(directory)/\(name)") }
            }
        }
        if let path = missing.min() { throw FileError("find", old.appending(path), .notFound) }
    }

    /// Returns the relative paths of the cluster's directories in its tablespaces, such as `pg_tblspc/16400/PG_17_202406281`.
    static func tablespaceDirectories(in data: FilePath) throws(FileError) -> [String] {
        guard let version = DataDirectoryVersion.read(data) else {
            throw FileError("read", data.appending("PG_VERSION"), .damaged)
        }
        var found: [String] = []
        for oid in try FileReading.entryNames(in: data.appending("pg_tblspc")) {
            let names = try FileReading.entryNames(in: data.appending("pg_tblspc/\(oid)"))
            found += names.filter { $0.hasPrefix("PG_\(version)_") }.map { "pg_tblspc/\(oid)/\($0)" }
        }
        return found
    }

    private static func databaseDirectories(in data: FilePath) throws(FileError) -> [String] {
        var found = ["global"]
        for parent in ["base"] + (try tablespaceDirectories(in: data)) {
            let names = try FileReading.entryNames(in: data.appending(parent))
            found += names.filter { UInt32($0) != nil }.map { "\(parent)/\($0)" }
        }
        return found
    }
}
