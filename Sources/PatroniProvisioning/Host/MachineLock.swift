// One change of a machine at a time, whether a command or the service patroni-care makes it.

import Glibc
import PatroniPlatform
import SystemPackage

/// Held until it is released or the process ends.
final class MachineLock: Sendable {
    private let descriptor: Int32

    /// Nil: another process holds it.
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

    /// Programs outlive a command that is killed. Each shares a second lock, so the next command begins after their end.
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
