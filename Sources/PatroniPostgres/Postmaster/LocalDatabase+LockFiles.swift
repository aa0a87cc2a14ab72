// Clears blank lock files before PostgreSQL or one of its tools needs them.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

extension LocalDatabase {
    /// `socketDirectories` is a value of `unix_socket_directories`. Single-user mode opens no sockets and needs none.
    func removeBlankLockFiles(socketDirectories: String? = nil) async {
        let locks = BlankLockFiles.socketLocks(in: socketDirectories ?? "", port: settings.port)
        for path in await BlankLockFiles(dataDirectory: settings.dataDirectory, time: time).remove(socketLocks: locks) {
            log.warning("removed empty lock file \"\(path)\"")
        }
    }

    /// Prepares the next start after a failed one. If the agent does not set the socket directories, only PostgreSQL knows them,
    /// and running it for that before every start would cost time.
    func removeBlankLockFilesInDefaultDirectories(_ server: LocalServer) async {
        let values = ConfiguredValues(files: server.files, programs: programs)
        await removeBlankLockFiles(
            socketDirectories: await values.value("unix_socket_directories", by: time.now + .seconds(2)))
    }
}
