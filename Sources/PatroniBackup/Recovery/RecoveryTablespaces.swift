// Keeps the tablespaces of a recovery apart from those of the live data.

import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Next to live data, each tablespace is restored into a subdirectory of its location. Otherwise it is restored into the
/// location itself.
struct RecoveryTablespaces: Sendable {
    let workspace: RecoveryWorkspace
    let liveDataDirectory: FilePath?

    private var links: FilePath { workspace.dataDirectory.appending("pg_tblspc") }
    private var stagingName: String { workspace.dataDirectory.fileName }
    /// A file that lists the directories whose tablespace files belong to this recovery, separated by NUL.
    private var listFile: FilePath { workspace.path.appending("tablespaces") }

    /// Returns the directory into which each tablespace is restored, keyed by OID. This call blocks.
    func destinations(for plan: RecoveryPlan) -> [String: FilePath] {
        var destinations: [String: FilePath] = [:]
        for (oid, original) in plan.tablespaces {
            let live = liveDataDirectory.flatMap { FileReading.realPath($0.appending("pg_tblspc/\(oid)")) }
            let location = live ?? FilePath(original)
            destinations[oid] = liveDataDirectory == nil ? location : location.appending(stagingName)
        }
        return destinations
    }

    /// Throws if one of the directories contains other files, or cannot be created.
    func requireAvailable(_ directories: [FilePath]) async throws(BackupError) {
        for directory in directories {
            let isUnused = await offPool {
                ((try? FileReading.entryNames(in: directory)) ?? []).allSatisfy { name in
                    name == "lost+found" || (try? FileReading.entryNames(in: directory.appending(name))) == []
                }
            }
            guard isUnused else {
                throw BackupError(
                    "cannot restore a tablespace into \"\(directory)\": the directory is not empty",
                    hint: "Move its contents away, or restore on another node.")
            }
            let result = try await workspace.run(
                #"d=$1; while [ ! -e "$d" ]; do d=$(dirname -- "$d"); done; test -w "$d"; [ "$d" != "$1" ] || test -O "$d""#,
                [directory.string], by: workspace.time.now + .seconds(60))
            guard result.isSuccess else {
                throw BackupError(
                    "cannot restore a tablespace into \"\(directory)\": permission denied",
                    hint: "Create the tablespace's location, owned by PostgreSQL's user.")
            }
        }
    }

    /// Records that the directories belong to this recovery, and creates them.
    func claim(_ directories: [FilePath]) async throws(BackupError) {
        try await requireAvailable(directories)
        for directory in directories {
            try await workspace.shell(
                #"cat >> "$1"; mkdir -p -- "$2""#, [listFile.string, directory.string], input: directory.string + "\0")
        }
    }

    /// While the links are read-only, replaying CREATE TABLESPACE fails before any file is written to its location,
    /// which can be in use by the live data. Replaying DROP TABLESPACE succeeds, but leaves the link behind.
    func setLinks(writable: Bool) async throws(BackupError) {
        guard await offPool({ [links] in FileReading.exists(links) }) else { return }
        try await workspace.shell(#"chmod "$1" "$2""#, [writable ? "u+w" : "a-w", links.string])
    }

    /// Removes the links and staging directories of tablespaces that the replay has dropped.
    func removeDropped() async throws(BackupError) {
        for tablespace in await linked(from: workspace.dataDirectory) {
            let names = await offPool { try? FileReading.entryNames(in: tablespace.path) }
            guard let link = tablespace.link, names?.contains(where: { $0.hasPrefix("PG_") }) == false else { continue }
            try await workspace.remove(link)
            if tablespace.path.fileName == stagingName { try await workspace.remove(tablespace.path) }
        }
    }

    /// Removes the restored tablespace files. Call this only while the restored data directory exists.
    func remove() async throws(BackupError) {
        let listed = await offPool { [listFile] in (try? FileReading.bytes(listFile)) ?? [] }.split(separator: 0)
        let staged = await linked(from: workspace.dataDirectory).map(\.path).filter { $0.fileName == stagingName }
        var inUse: [FilePath] = []
        if let liveDataDirectory { inUse = await linked(from: liveDataDirectory).map(\.path) }
        for directory in Set(listed.map { FilePath(String(decoding: $0, as: UTF8.self)) } + staged) {
            if await offPool({ [inUse] in inUse.contains { FileReading.areSameFile($0, directory) } }) { continue }
            try await workspace.shell(
                directory.fileName == stagingName ? #"rm -rf -- "$1""# : #"rm -rf -- "$1"/PG_*"#, [directory.string])
        }
    }

    private func linked(from dataDirectory: FilePath) async -> [ExternalDirectory] {
        await offPool { (try? ExternalDirectory.all(of: dataDirectory)) ?? [] }.filter { $0.kind == .tablespace }
    }

    /// A replay that fails at CREATE TABLESPACE leaves an empty directory, which would prevent another tablespace in that
    /// location. The locations of live tablespaces are not changed.
    func removeEmptyDirectories(createdIn locations: [FilePath]) async {
        guard let liveDataDirectory else { return }
        for location in locations where !location.isEmpty {
            try? await workspace.shell(
                #"""
                for link in "$1"/pg_tblspc/*; do if [ "$link" -ef "$2" ]; then exit 0; fi; done
                find "$2/" -mindepth 1 -maxdepth 1 -name 'PG_*' -type d -empty -newer "$3" -delete
                """#, [liveDataDirectory.string, location.string, workspace.dataMarker.path.string])
        }
    }
}
