// The identity of this agent process.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension AgentInstance {
    /// Creates the identity of this agent process. `hostBootAndDataDirectoryID` is a hash of the boot ID, the host name
    /// and the data directory path. The host name is included because containers share the boot ID of their host.
    init(dataDirectory: FilePath, at start: WallTime) {
        let path = FileReading.resolvingLinksInExistingPart(of: dataDirectory)
        let origin = [SystemHost.bootID ?? "", SystemInfo.hostName, path.string].joined(separator: "\n")
        // Use FNV-1a, because the hash must be the same in every process and `Hasher` is seeded randomly.
        let hash = origin.utf8.reduce(UInt64(0xCBF2_9CE4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x0100_0000_01B3 }
        self.init(
            id: String(SystemInfo.randomNumber, radix: 16), hostBootAndDataDirectoryID: String(hash, radix: 16),
            seniorityTimestamp: start)
    }
}
