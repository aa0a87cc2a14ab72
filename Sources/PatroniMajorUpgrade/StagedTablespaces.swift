// Lets pg_basebackup write to tablespace directories that still contain the old cluster's files. All functions block.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import SystemPackage

/// Creates the new cluster's tablespace files in an empty staging subdirectory, because pg_basebackup refuses non-empty
/// tablespace directories. The files are then moved into the tablespace directory itself. Their paths include the major
/// version, so they do not conflict with the old cluster's files.
package struct StagedTablespaces: Sendable {
    private let layout: UpgradeLayout
    /// A file that lists the local tablespace directories, separated by NUL.
    private var listFile: FilePath { layout.workspace.path.appending("tablespaces") }

    package init(_ layout: UpgradeLayout) { self.layout = layout }

    /// Records the local tablespace directories for a later cleanup, and returns the `--tablespace-mapping` options
    /// that direct pg_basebackup to the staging subdirectories.
    func prepareStagingMappings(_ tablespaces: [(source: String, local: String)]) throws(FileError) -> [String] {
        try AtomicFile.write(listFile, tablespaces.map(\.local).joined(separator: "\0"))
        func escaped(_ path: String) -> String {
            String(decoding: path.utf8.flatMap { $0 == UInt8(ascii: "=") ? [0x5C, $0] : [$0] }, as: UTF8.self)
        }
        return tablespaces.map { source, local in
            "--tablespace-mapping=\(escaped(source))=\(escaped(FilePath(local).appending(layout.tablespaceStagingName).string))"
        }
    }

    /// Moves the files from each staging subdirectory into its tablespace directory. The link in `pg_tblspc` is changed
    /// first, so that a rollback finds the files after an interruption at any point.
    func moveStagedFilesIntoPlace() throws(FileError) {
        for folder in try ExternalDirectory.all(of: layout.newClusterStagingDirectory) {
            let staging = folder.path
            guard let link = folder.link, staging.fileName == layout.tablespaceStagingName else { continue }
            let directory = staging.removingLastComponent()
            try DurableFile.remove(link)
            if symlink(directory.string, link.string) != 0 { throw FileError("create symbolic link", link, .last) }
            try DurableFile.syncDirectory(link.removingLastComponent())
            // Move only the files of the new version. The base backup can also contain files of the source server's old
            // cluster.
            let version = DataDirectoryVersion.read(layout.newClusterStagingDirectory)
            for name in try FileReading.entryNames(in: staging) where folder.isClusterFile(name, version: version) {
                try DurableFile.move(staging.appending(name), to: directory.appending(name))
            }
        }
        try removeStagingDirectories()
    }

    package func removeStagingDirectories() throws(FileError) {
        for directory in ((try? FileReading.bytes(listFile)) ?? []).split(separator: 0) {
            try FileTree.remove(
                FilePath(String(decoding: directory, as: UTF8.self)).appending(layout.tablespaceStagingName))
        }
    }
}
