// Saves the expiry of the leader lock in a small file in the data directory, so that it is still known after the agent
// restarts.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

extension SystemHost {
    private static func leaseFile(_ directory: FilePath) -> FilePath { AgentFile.lease.path(in: directory) }

    private static let cachedBootID = Mutex<String?>(nil)

    /// The boot ID of the host. A lease file from before a reboot is ignored.
    static var bootID: String? {
        cachedBootID.withLock { known in
            known = known ?? (try? FileReading.text("/proc/sys/kernel/random/boot_id"))?.filter { $0 != "\n" }
            return known
        }
    }

    func save(
        _ note: PersistedLease?, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> Bool {
        let path = Self.leaseFile(directory)
        let isKept = await offPool(by: deadline, time: time) { () -> Bool in
            do throws(FileError) {
                guard let note, let boot = Self.bootID else {
                    try DurableFile.remove(path)
                    return note == nil
                }
                try AtomicFile.write(
                    path, note.serialized(bootID: boot), mode: GroupAccess.fileMode(in: directory), policy: .unsynced)
            } catch { return false }
            return true
        }
        return isKept ?? false
    }

    func loadLease(of member: MemberName, in directory: FilePath) async -> PersistedLease? {
        await offPool { () -> PersistedLease? in
            guard let boot = Self.bootID, let text = try? FileReading.text(Self.leaseFile(directory)) else {
                return nil
            }
            return PersistedLease(text, of: member, boot: boot)
        }
    }
}
