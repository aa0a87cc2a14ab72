// Serializes the changes that commands and the patroni-care service make to a node.

import Glibc
import PatroniPlatform
import SystemPackage

/// An exclusive file lock that is held until it is released or the process exits.
final class NodeLock: Sendable {
    private let descriptor: Int32

    /// Acquires the lock. Returns nil if another process holds it or the file cannot be opened.
    init?(_ path: FilePath) {
        let descriptor = open(path.string, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return nil }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            return nil
        }
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    func release() { flock(descriptor, LOCK_UN) }

    /// Acquires the node's lock. If an earlier command was killed, also waits for its subprocesses to exit. To make
    /// that possible, every subprocess holds a shared lock on a second file.
    static func acquire(_ layout: NodeLayout) async throws(NodeError) -> (lock: NodeLock, tools: ToolRunner) {
        let lock = try await retrying(within: .seconds(30)) { () throws(NodeError) in
            guard let lock = NodeLock(layout.lockFile) else {
                throw NodeError(
                    """
                    another patroni command or a patroni-care job is running on this node
                    HINT: Wait for it to finish, and run this command again.
                    """)
            }
            return lock
        }
        try await retrying(within: .seconds(120)) { () throws(NodeError) in
            guard NodeLock(layout.subprocessLockFile) != nil else {
                throw NodeError(
                    """
                    a subprocess of an interrupted patroni command is still running
                    HINT: Find it with "lslocks", wait for it to exit, and run this command again.
                    """)
            }
        }
        try OwnedFile.remove(layout.scratchDirectory)
        return (lock, ToolRunner(commandPrefix: ["flock", "--shared", layout.subprocessLockFile.string]))
    }
}
