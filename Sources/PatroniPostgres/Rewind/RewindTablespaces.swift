// Keeps pg_rewind away from the other files in a tablespace's location. All synchronous members block.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// pg_rewind synchronizes a whole location, including the files that a restore or a major upgrade has kept there. For
/// the rewind, this cluster's files are therefore moved into a subdirectory, to which the tablespace's link then points.
/// That subdirectory also receives the source's kept files, which are deleted with it.
package struct RewindTablespaces: Sendable {
    private static let subdirectoryName = "patroni-rewind"

    private let dataDirectory: FilePath

    package init(dataDirectory: FilePath) { self.dataDirectory = dataDirectory }

    /// It lists the locations, because pg_rewind can remove a link. It is outside the directory that pg_rewind changes.
    private var recordFile: FilePath { dataDirectory.appendingSuffix(".rewind-tablespaces") }

    private func linkedTablespaces() throws(FileError) -> [ExternalDirectory] {
        try ExternalDirectory.all(of: dataDirectory).filter { $0.kind == .tablespace && $0.link != nil }
    }

    /// Returns whether a location has files of another data directory. Without such files, a failure of
    /// ``isolate()`` is no reason to postpone the rewind.
    func hasOtherFiles() -> Bool {
        let version = DataDirectoryVersion.read(dataDirectory)
        return ((try? linkedTablespaces()) ?? []).contains { tablespace in
            ((try? FileReading.entryNames(in: tablespace.path)) ?? []).contains {
                !tablespace.isClusterFile($0, version: version) && $0 != "lost+found"
            }
        }
    }

    func isolate() throws(FileError) {
        try restore()
        let tablespaces = try linkedTablespaces()
        if tablespaces.isEmpty { return }
        try AtomicFile.write(recordFile, tablespaces.map { $0.path.string + "\0" }.joined())
        for tablespace in tablespaces {
            let subdirectory = tablespace.path.appending(Self.subdirectoryName)
            try FileTree.create(subdirectory, mode: try FileOwnership.of(tablespace.path)?.mode ?? 0o700)
            try moveClusterFiles(from: tablespace.path, to: subdirectory)
            try relink(tablespace, to: subdirectory)
        }
    }

    /// Reverses ``isolate()``. It can be repeated after an interruption of either method.
    func restore() throws(FileError) {
        guard FileReading.exists(recordFile) else { return }
        for name in try FileReading.bytes(recordFile).split(separator: 0) {
            let location = FilePath(String(decoding: name, as: UTF8.self))
            let subdirectory = location.appending(Self.subdirectoryName)
            guard FileReading.exists(subdirectory) else { continue }
            try moveClusterFiles(from: subdirectory, to: location)
            for tablespace in try linkedTablespaces() where tablespace.path == subdirectory {
                try relink(tablespace, to: location)
            }
            try FileTree.remove(subdirectory)
        }
        try DurableFile.remove(recordFile)
    }

    /// Completes what an earlier agent process has left. Its pg_rewind is killed first, because it would follow the links.
    package func recover(programName: String, time: any TimeSource) async throws(FileError) {
        guard await offPool({ FileReading.exists(recordFile) }) else { return }
        let orphans = await offPool {
            ProcessTable.all().filter { entry in
                let words = ProcessTable.commandLine(of: entry.pid)
                return words.first?.hasSuffix(programName) == true && words.contains(dataDirectory.string)
                    && ProcessTable.sharesFiles(at: dataDirectory, with: entry.pid)
            }.compactMap { ProcessHandle(pid: $0.pid) }
        }
        for process in orphans {
            _ = try? process.send(SIGKILL)
            _ = await process.waitForExit(by: time.now + .seconds(60), time: time)
        }
        try await offPool { () throws(FileError) in try restore() }
    }

    private func moveClusterFiles(from source: FilePath, to target: FilePath) throws(FileError) {
        let (directory, version) = (
            ExternalDirectory(kind: .tablespace, path: source), DataDirectoryVersion.read(dataDirectory)
        )
        for name in try FileReading.entryNames(in: source) where directory.isClusterFile(name, version: version) {
            try DurableFile.move(source.appending(name), to: target.appending(name))
        }
        try DurableFile.syncDirectory(source)
    }

    private func relink(_ tablespace: ExternalDirectory, to target: FilePath) throws(FileError) {
        guard let link = tablespace.link else { return }
        let new = AgentFile.newTablespaceLink.path(in: dataDirectory)
        unlink(new.string)
        if symlink(target.string, new.string) != 0 { throw FileError("create symbolic link", new, .last) }
        try DurableFile.move(new, to: link)
    }
}
