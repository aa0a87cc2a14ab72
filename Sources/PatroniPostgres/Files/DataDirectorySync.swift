// Flushes a data directory that another program has written.

import Glibc
import PatroniPlatform
import SystemPackage

enum DataDirectorySync {
    /// Flushes the server's files, unless the operator has disabled `fsync`.
    static func run(for server: LocalServer) async throws(FileError) {
        guard ServerParameters.desired(server)["fsync"].flatMap(ParameterText.boolean) != false else { return }
        try await run(in: server.files.dataDirectory)
    }

    /// Flushes the data directory, its WAL directory and its tablespaces. Throws if the job is cancelled meanwhile.
    static func run(in data: FilePath) async throws(FileError) {
        let job = JobToken.current
        try await offPool { () throws(FileError) in
            for directory in [data] + (try ExternalDirectory.all(of: data).map(\.path)) {
                try sync(FileReading.realPath(directory) ?? directory, for: job)
            }
        }
    }

    /// Like PostgreSQL, this method ignores entries that have vanished or are not readable, such as `lost+found`.
    private static func sync(_ path: FilePath, for job: JobToken) throws(FileError) {
        if job.isCancelled { throw FileError("fsync", path, Errno(ECANCELED)) }
        do throws(FileError) {
            switch try FileReading.kind(path, followsLinks: false) {
            case .file: try DurableFile.sync(path)
            case .directory:
                for name in try FileReading.entryNames(in: path) { try sync(path.appending(name), for: job) }
                try DurableFile.syncDirectory(path)
            case .link, .other, nil: return
            }
        } catch {
            // A read-only mount, such as a directory of certificates, has nothing to flush.
            let harmless = [ENOENT, EACCES, EROFS, EINVAL].map { FileError.Cause.system(Errno($0)) }
            if !harmless.contains(error.cause) { throw error }
        }
    }
}
