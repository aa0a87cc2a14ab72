// An agent recognizes its predecessor after the host is renamed or the container is re-created.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@Suite struct StorageIdentityTests {
    private func instance(origin: String, storage: String?) -> AgentInstance {
        var instance = AgentInstance(
            id: "id", hostBootAndDataDirectoryID: origin, seniorityTimestamp: WallTime(microseconds: 1))
        instance.bootAndStorageID = storage
        return instance
    }

    @Test func `agents share a data directory if either identifier matches`() {
        let old = instance(origin: "old name", storage: "disk")
        #expect(instance(origin: "new name", storage: "disk").sharesDataDirectory(with: old))
        #expect(instance(origin: "old name", storage: nil).sharesDataDirectory(with: old))
        #expect(!instance(origin: "clone", storage: "copy").sharesDataDirectory(with: old))
        #expect(!instance(origin: "a", storage: nil).sharesDataDirectory(with: instance(origin: "b", storage: nil)))
    }

    @Test func `a volume has the same location in every container, and another volume does not`() {
        func location(volume: String, at mountPoint: String, of path: FilePath) -> String? {
            let table =
                "20 1 0:50 / / rw - overlay overlay rw\n21 20 8:1 \(volume) \(mountPoint) rw - ext4 /dev/sda1 rw\n"
            return MountTable(Array(table.utf8)).location(of: path)
        }
        #expect(location(volume: "/volumes/a", at: "/pg", of: "/pg/data") == "8:1:/volumes/a/data")
        #expect(location(volume: "/volumes/a", at: #"/my\040pg"#, of: "/my pg/data") == "8:1:/volumes/a/data")
        #expect(location(volume: "/volumes/b", at: "/pg", of: "/pg/data") == "8:1:/volumes/b/data")
        #expect(location(volume: "/volumes/a", at: "/pg", of: "/pgx/data") == "0:50:/pgx/data")
        #expect(MountTable.read().location(of: "/tmp") != nil)
    }
}
