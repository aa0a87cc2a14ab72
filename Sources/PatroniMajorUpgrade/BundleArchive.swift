// Creates the archive of an `UpgradeBundle` on the leader, and extracts it on a replica.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A compressed tar archive of the staged cluster, with a map of the ``KeptRelations`` in place of their files. It contains no
/// configuration, keys, slots or WAL.
struct BundleArchive: Sendable {
    let layout: UpgradeLayout
    let binaries: PostgresBinaries

    /// The programs that creating and extracting an archive require.
    static let programs = ["tar", "gzip", "sha256sum", "sync"]
    private static let mapName = "pgsql_tmp.relations"
    /// As in a base backup, these directories are empty.
    private static let emptyDirectories: Set<String> = [
        "pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans",
        "pg_tblspc", "pg_wal",
    ]

    /// Archives the cleanly stopped new cluster into its own data directory, and returns the archive's digest. `shutdown` is
    /// the stamp of the old control file before pg_upgrade.
    func create(unmodifiedSince shutdown: FileStamp) async throws(JobFailure) -> String {
        let list = layout.workspace.path.appending("bundle-files")
        let staged = try await runFileOperation { () throws(FileError) -> FilePath in
            let staged = layout.newClusterStagingDirectory
            try AtomicFile.write(list, "")
            guard let now = FileStamp(list) else { throw FileError("stat", list, .notFound) }
            let map = try KeptRelations(from: layout.dataDirectory, to: staged, unmodifiedSince: shutdown, now: now)
            try map.write(to: staged.appending(Self.mapName))
            try AtomicFile.write(list, try Self.entries(of: staged, omitting: map.keptFiles).joined(separator: "\0"))
            return staged
        }
        let archive = AgentFile.upgradeBundle.path(in: staged)
        do throws(JobFailure) {
            try await run(
                "tar", "--create", "--file=\(archive)", "--force-local", "--use-compress-program=gzip -1",
                "--directory=\(staged)", "--no-recursion", "--null", "--files-from=\(list)")
            try await runFileOperation { () throws(FileError) in
                // A backup tool in the owner's group must be able to read every file.
                try FileOwnership.setMode(GroupAccess.fileMode(in: staged), of: archive)
                try DurableFile.sync(archive)
                try DurableFile.remove(staged.appending(Self.mapName))
            }
            return try await digest(of: archive)
        } catch {
            await offPool { for file in [archive, staged.appending(Self.mapName)] { try? DurableFile.remove(file) } }
            throw error
        }
    }

    /// Builds the staged cluster from `archive` and the member's own relations. Nothing is flushed to disk yet.
    func extract(_ archive: FilePath, of bundle: UpgradeBundle) async throws(JobFailure) {
        guard try await digest(of: archive) == bundle.digest else {
            throw JobFailure("the leader's copy of the new catalogs does not have the digest in the plan")
        }
        let (staged, tablespaces) = try await runFileOperation { () throws(FileError) in
            try FileTree.create(layout.newClusterStagingDirectory)
            let links = try ExternalDirectory.all(of: layout.dataDirectory).filter { $0.kind == .tablespace }
            return (layout.newClusterStagingDirectory, links.compactMap(\.link).map { "pg_tblspc/\($0.fileName)" })
        }
        let options = ["--extract", "--gzip", "--file=\(archive)", "--force-local", "--same-permissions", "--touch"]
        try await run("tar", options + ["--directory=\(staged)"] + tablespaces.map { "--exclude=\($0)" })
        // A rollback finds the files in a tablespace through PG_VERSION and the link, so those must be durable first.
        try await runFileOperation { () throws(FileError) in
            for path in tablespaces {
                let (own, link) = (layout.dataDirectory.appending(path), staged.appending(path))
                guard let target = FileReading.rawLinkTarget(own), symlink(target, link.string) == 0 else {
                    throw FileError("create symbolic link", link, .last)
                }
            }
            try DurableFile.sync(staged.appending("PG_VERSION"))
            for path in [staged.appending("pg_tblspc"), staged, staged.parent] { try DurableFile.syncDirectory(path) }
        }
        // Newer versions of tar do not extract through a link that leaves the target directory.
        for path in tablespaces {
            try await run("tar", options + ["--directory=\(staged)/\(path)", "--strip-components=2", path])
        }
        try await runFileOperation { () throws(FileError) in
            let map = staged.appending(Self.mapName)
            try KeptRelations(reading: map).link(from: layout.dataDirectory, to: staged)
            try DurableFile.remove(map)
        }
    }

    /// This call blocks.
    private static func entries(of data: FilePath, omitting kept: Set<String>) throws(FileError) -> [String] {
        var pending = try FileReading.entryNames(in: data).filter(AuxiliaryFileCopier.postgresOwnedDirectories.contains)
        pending += try KeptRelations.tablespaceDirectories(in: data)
        var found = ["PG_VERSION", mapName]
        while let path = pending.popLast() {
            found.append(path)
            guard !emptyDirectories.contains(path), try FileReading.kind(data.appending(path)) == .directory else {
                continue
            }
            let children = try FileReading.entryNames(in: data.appending(path)).map { "\(path)/\($0)" }
            pending += children.filter { !kept.contains($0) }
        }
        return found
    }

    private func digest(of file: FilePath) async throws(JobFailure) -> String {
        let result = try await layout.workspace.run("sha256sum", [file.string], with: binaries, by: .distantFuture)
        guard result.isSuccess else { throw JobFailure("sha256sum failed: \(result.errorSummary)") }
        return String(result.output.prefix(64))
    }

    private func run(_ program: String, _ arguments: String...) async throws(JobFailure) {
        try await run(program, arguments)
    }

    private func run(_ program: String, _ arguments: [String]) async throws(JobFailure) {
        try await layout.workspace.runRequiringSuccess(
            program, arguments, with: binaries, environment: ["TAR_OPTIONS": "", "GZIP": ""], by: .distantFuture)
    }
}
