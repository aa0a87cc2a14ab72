// Files that the agent of an earlier version has left in or beside the data directory.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniConfiguration
@testable import PatroniMajorUpgrade
@testable import PatroniPostgres
@testable import PatroniWALRecovery

@Suite("Files of the agent") struct StoredFileTests {
    private let directory: ScratchDirectory
    private var dataDirectory: String { directory.path + "/data" }
    private var layout: UpgradeLayout { UpgradeLayout(dataDirectory: FilePath(dataDirectory)) }

    init() throws { directory = try ScratchDirectory() }

    @Test func `the lease file`() throws {
        let text = try Fixture("1e52079b/patroni.lease").text()
        let note = try #require(PersistedLease(text, of: "a", boot: "BOOT"))
        #expect(note.serialized(bootID: "BOOT") == text)
    }

    @Test func `the plans of a restore, its undo and a major upgrade`() throws {
        func expectRoundTrips<Plan: ReplacementPlan>(of _: Plan.Type, through steps: Set<ReplacementStep>) throws {
            let lines = try Fixture("a8bddbcb/\(Plan.key).jsonl").lines()
            let plans = lines.compactMap { Plan(stored: $0) }
            #expect(try plans.map { try JSON.parse($0.storedText) } == lines.map { try JSON.parse($0) })
            #expect(Set(plans.map(\.commonStep)) == steps)
        }
        try expectRoundTrips(of: ClusterRestore.self, through: [.prepare, .stop, .activate, .rebuild, .done])
        try expectRoundTrips(of: MajorUpgrade.self, through: [.prepare, .stop, .convert, .activate, .rebuild, .done])
    }

    @Test func `the record of an exit without a failsafe promise`() async throws {
        let (text, host) = (try Fixture("dfb54323/patroni.unpromised").text(), SystemHost(time: SystemClock()))
        try directory.write("", to: "data/postmaster.opts")
        try directory.write(text, to: "data/patroni.unpromised")
        #expect(await host.takeRecordOfExitWithoutPromise(of: "b", in: FilePath(dataDirectory)))
        await host.recordExitWithoutPromise(of: "b", in: FilePath(dataDirectory))
        #expect(try FileReading.text(FilePath(dataDirectory + "/patroni.unpromised")) == text)
    }

    @Test func `the seal file`() throws {
        let text = try Fixture("647a002b/patroni.seal").text()
        #expect(try Seal(text, of: "b")?.serialized(for: "b") == text)
    }

    @Test(arguments: ["1e52079b", "647a002b"]) func `the record of kept WAL`(_ commit: String) throws {
        let stored = try JSON.parse(try Fixture("\(commit)/lost.json").text())
        let tail = try #require(DivergedWAL(json: stored))
        #expect(stored.paths(missingFrom: .object(tail.json)) == [])
    }

    @Test func `the catalog of kept WAL`() throws {
        for line in try Fixture("647a002b/catalog.jsonl").lines() {
            let stored = try JSON.parse(line)
            #expect(stored.paths(missingFrom: try JSON(encoding: stored.decoded(CatalogSnapshot.self))) == [])
        }
    }

    @Test func `the table definitions that preceded the catalog`() throws {
        let text = try Fixture("1e52079b/tables.json").text()
        let rewritten = try directory.rewrite(
            text, as: "tables.json", read: { try CatalogSnapshotFiles(in: FilePath(directory.path)) },
            write: { try $0.write(in: FilePath(directory.path)) })
        let (old, new) = (try JSON.parse(text)["files"], try JSON.parse(rewritten)["files"])
        #expect(try #require(old).paths(missingFrom: new) == [])
    }

    @Test func `the marker of a converted cluster`() throws {
        let text = try Fixture("647a002b/converted.json").text()
        let rewritten = try directory.rewrite(
            text, as: "data.upgrade/converted", read: { UpgradedClusterMarker.read(in: layout) },
            write: { try $0?.write(in: layout) })
        #expect(rewritten == text)
    }

    @Test func `the record of a retired data directory`() throws {
        for text in try Fixture("647a002b/retired.jsonl").lines() {
            let rewritten = try directory.rewrite(
                text, as: "data.retired", read: { PendingOldDataDeletion.read(in: layout) },
                write: { try PendingOldDataDeletion.writeOrRemoveRecord($0, in: layout) })
            #expect(rewritten == text)
        }
    }

    @Test func `the bin_dir override after an upgrade`() throws {
        let text = try Fixture("1e52079b/data.bin_dir").text()
        try directory.write(text, to: "data.bin_dir")
        let override = try #require(BinDirectoryOverride.read(forDataDirectory: FilePath(dataDirectory)))
        #expect(settings(override.fileContents) == settings(text))
    }

    @Test func `the record of an unfinished clone`() throws {
        let text = try Fixture("647a002b/data.copying").text()
        let rewritten = try directory.rewrite(
            text, as: "data.copying", read: { CloneMarker.read(FilePath(dataDirectory)) },
            write: { try $0?.write(FilePath(dataDirectory)) })
        #expect(settings(rewritten) == settings(text))
    }

    /// The lines of a file without its comments, which are not part of the format.
    private func settings(_ text: String) -> [Substring] { text.split(separator: "\n").filter { !$0.hasPrefix("#") } }
}
