// The identity of this agent process.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension AgentInstance {
    /// Creates the identity of this agent process. The boot ID alone is not enough, because containers share it with
    /// their host.
    init(dataDirectory: FilePath, at start: WallTime) {
        let (boot, path) = (SystemHost.bootID ?? "", FileReading.resolvingLinksInExistingPart(of: dataDirectory))
        self.init(
            id: String(SystemInfo.randomNumber, radix: 16),
            hostBootAndDataDirectoryID: Self.hash([boot, SystemInfo.hostName, path.string]), seniorityTimestamp: start)
        if !boot.isEmpty { bootAndStorageID = MountTable.read().location(of: path).map { Self.hash([boot, $0]) } }
    }

    /// Uses FNV-1a, because the hash must be the same in every process and `Hasher` is seeded randomly.
    private static func hash(_ parts: [String]) -> String {
        let bytes = parts.joined(separator: "\n").utf8
        return String(bytes.reduce(UInt64(0xCBF2_9CE4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x0100_0000_01B3 }, radix: 16)
    }
}
