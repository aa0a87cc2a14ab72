// etcd comes back with a shorter history, from a backup or empty: its revisions are lower than those that members know.

import Glibc
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniDCS
@testable import PatroniDCSCore

@Suite("etcd with a shorter history", .fewAtATime) struct EtcdRestoredTests {
    private func write(_ count: Int, _ store: any DCSClient, _ bench: StoreBench) async {
        for number in 0..<count {
            let values: JSONObject = ["n": .int(Int64(number))]
            #expect(await store.writeConfiguration(values, ifVersion: nil, by: bench.soon()).isWritten)
        }
    }

    @Test func `a member that only listens sees what is there now, and hears news at once`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let (old, listener) = (try await bench.store("old"), try await bench.store("listener"))
        #expect(await old.acquireLeader(by: bench.soon()).isHeld)
        #expect(try await listener.readCluster(by: bench.soon()).leader?.name == "old")
        // By events, not by reads: what was read is never gone back behind.
        let news = try await bench.listen(to: listener, and: old)
        await write(40, old, bench)
        try await bench.waitUntil(listener) { $0.configuration?.values == ["n": 39] }
        await old.close()
        try await servers.killAndWait(0)
        _ = try DetachedProcess.start("/bin/rm", ["-rf", "\(servers.servers[0].directory)/data"], environment: [:])
        try await eventually("the data directory is removed", within: .seconds(60), every: .milliseconds(20)) {
            !FileReading.exists(FilePath("\(servers.servers[0].directory)/data"))
        }
        try servers.start(0)
        try await servers.waitUntilHealthy(0)

        let new = try await bench.store("new")
        #expect(await new.acquireLeader(by: bench.soon()).isHeld)
        await write(12, new, bench)
        try await bench.waitUntil(listener) { $0.leader?.name == "new" && $0.configuration?.values == ["n": 11] }
        news.clear()
        #expect(await new.releaseLeader(position: nil, by: bench.soon()).isWritten)
        try await news.wait(for: .leader(nil))
        await new.close()
        await listener.close()
    }
}
