// Repairs conditions in the data directory that prevent PostgreSQL and its tools from starting.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@PostgresActor
struct DataDirectoryPreparer {
    private let instance: LocalInstance
    private let time: any TimeSource
    private let log: Logger

    init(_ base: BaseComponents) {
        instance = base.instance
        time = base.time
        log = base.log
    }

    /// Corrects the permissions of the data directory. Call this method before starting PostgreSQL or a tool that writes its
    /// files (TOOL-065).
    func correctPermissions() async throws(JobFailure) {
        let directory = instance.settings.dataDirectory
        do throws(DataDirectoryAccessError) {
            let correction = try await offPool {
                () throws(DataDirectoryAccessError) -> DataDirectoryAccess.Correction? in
                defer { DataDirectoryAccess.correctAgentFileModes(in: directory) }
                return try DataDirectoryAccess.correctMode(directory)
            }
            if let correction { log.warning("\(correction)") }
        } catch { throw JobFailure(error.description) }
    }

    /// Removes empty lock files that would prevent PostgreSQL from starting. `socketDirectories` is the value of
    /// `unix_socket_directories`. Omit it for single-user mode, which has no sockets.
    func removeEmptyLockFiles(socketDirectories: String? = nil) async {
        let settings = instance.settings
        let locks = BlankLockFiles.socketLocks(in: socketDirectories ?? "", port: settings.port)
        for path in await BlankLockFiles(dataDirectory: settings.dataDirectory, time: time).remove(socketLocks: locks) {
            log.warning("removed empty lock file \"\(path)\", which would have prevented PostgreSQL from starting")
        }
    }

    /// Removes empty lock files from PostgreSQL's default socket directories, which apply if the agent does not set
    /// `unix_socket_directories`. Call this only after a failed start, because the lookup has to run the `postgres`
    /// binary.
    func removeEmptyLockFilesInDefaultDirectories(_ server: LocalServer) async {
        let values = OfflineSettingsReader(files: server.files, binaries: instance.binaries)
        await removeEmptyLockFiles(
            socketDirectories: await values.value("unix_socket_directories", by: time.now + .seconds(2)))
    }
}
