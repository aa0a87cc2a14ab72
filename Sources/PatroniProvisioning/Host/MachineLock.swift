// Serializes the changes that commands and the patroni-care service make to a node.

import Glibc
import PatroniPlatform
import SystemPackage

/// An exclusive file lock that is held until it is released or the process exits.
final class MachineLock: Sendable {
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

    /// Acquires the node's lock, and waits for the subprocesses of a killed command. They outlive the command, so each
    /// holds a second, shared lock.
    static func take(_ layout: Layout) async throws(MachineFailure) -> (lock: MachineLock, tools: Tools) {
        let lock = try await eventually(within: .seconds(30)) { () throws(MachineFailure) in
            guard let lock = MachineLock(layout.lock) else {
                throw MachineFailure(
                    "another patroni command, or patroni-care, is at work here: repeat this one after it")
            }
            return lock
        }
        try await eventually(within: .seconds(120)) { () throws(MachineFailure) in
            guard MachineLock(layout.toolsLock) != nil else {
                throw MachineFailure(
                    "a program of an interrupted command still runs (lslocks shows it): repeat this one after it")
            }
        }
        try OwnedFile.remove(layout.scratch)
        return (lock, Tools(prefix: ["flock", "--shared", layout.toolsLock.string]))
    }
}
