// Persists the lease in a small file in the data directory, for the next agent process of this member.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

extension RealHost {
    private static func leaseFile(_ directory: FilePath) -> FilePath { directory.appending("patroni.lease") }

    private static let knownBoot = Mutex<String?>(nil)

    /// The boot ID of the host. A lease file from before a reboot is ignored.
    static var boot: String? {
        knownBoot.withLock { known in
            known = known ?? (try? FileReading.text("/proc/sys/kernel/random/boot_id"))?.filter { $0 != "\n" }
            return known
        }
    }

    func keep(
        _ note: LeaseNote?, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> Bool {
        let path = Self.leaseFile(directory)
        let isKept = await offPool(by: deadline, time: time) { () -> Bool in
            do throws(FileError) {
                guard let note, let boot = Self.boot else {
                    try DurableFile.remove(path)
                    return note == nil
                }
                try AtomicFile.write(
                    path, note.text(boot: boot), mode: GroupAccess.fileMode(in: directory), policy: .unsynced)
            } catch { return false }
            return true
        }
        return isKept ?? false
    }

    func keptLease(of member: MemberName, in directory: FilePath) async -> LeaseNote? {
        let found = await offPool(by: SystemTime().now + .seconds(1)) { () -> LeaseNote? in
            guard let boot = Self.boot, let text = try? FileReading.text(Self.leaseFile(directory)) else { return nil }
            return LeaseNote(text, of: member, boot: boot)
        }
        return found ?? nil
    }
}
