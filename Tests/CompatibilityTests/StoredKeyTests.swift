// Fields that this program adds to Patroni's DCS keys, as an earlier version has written them.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import TestSupport
import Testing

@Suite("Fields of DCS keys") struct StoredKeyTests {
    private func object(_ name: String) throws -> JSONObject {
        try #require(try JSON.parse(try Fixture("dfb54323/\(name)").text()).object)
    }

    @Test func `the fallback of a new leader without standbys`() throws {
        let stored = try object("sync.json")
        let sync = SyncState(stored: stored.text(), version: nil)
        #expect(sync.leader == "b" && sync.includingFallback.standbys == ["a"])
        #expect(sync.json == stored)
    }

    @Test func `the member key of a diverged standby leader`() throws {
        let stored = try object("member.json")
        let member = Member(name: "a", object: stored)
        #expect(member.hasDivergedFromSource == true)
        #expect(member.json == stored)
    }

    @Test func `the backup owner ID is valid only in its Kubernetes object`() throws {
        var stored = StoredConfiguration(values: try object("config.json"), version: KeyVersion(1))
        stored.objectID = "00000000-0000-4000-8000-000000000001"
        #expect(JSON(stored.backupOwnerID) == stored.values["backup_owner"])
        #expect(!stored.isBackupOwnerIDCopyable)
        stored.objectID = "00000000-0000-4000-8000-000000000002"
        #expect(stored.backupOwnerID == "unverified-copy")
    }

    @Test func `the chart's record restores an operator's setting`() throws {
        var file = try object("dcs.json")
        let stored = try object("config.json")
        #expect(ChartSettings(file: file)?.applied(to: stored) == stored)
        (file["loop_wait"], file["retry_timeout"]) = (nil, nil)
        let reverted = try #require(ChartSettings(file: file)).applied(to: stored)
        #expect(reverted["loop_wait"] == 7 && reverted["retry_timeout"] == nil)
    }

    @Test func `the plan of a major upgrade with linked replicas`() throws {
        let lines = try Fixture("dfb54323/upgrade.jsonl").lines()
        let plans = lines.compactMap { MajorUpgrade(stored: $0) }
        #expect(try plans.map { try JSON.parse($0.storedText) } == lines.map { try JSON.parse($0) })
        let linking = try #require(plans.last?.linking)
        #expect([linking.turn(of: "b"), linking.turn(of: "c")] == [.now, .afterAnotherReplica])
        #expect(linking.bundle?.finalCheckpoint == LSN(0xD0_0028))
    }
}
