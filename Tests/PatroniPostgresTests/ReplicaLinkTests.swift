// The map of the relations that pg_upgrade has kept, and the proof that a replica is allowed to link its own.

import Glibc
import PatroniPlatform
import PatroniPorts
import SystemPackage
import Testing

@testable import PatroniMajorUpgrade

@Suite final class KeptRelationsTests {
    private let root: FilePath
    private let (oldSpace, newSpace) = ("pg_tblspc/9/PG_13_1/5", "pg_tblspc/9/PG_17_2/6")

    /// The leader has a table with two segments, a table in a tablespace, an unlogged table and a catalog.
    init() throws {
        var template = Array("/tmp/relations-XXXXXX".utf8CString)
        root = FilePath(String(cString: try #require(mkdtemp(&template))))
        for (cluster, version) in [("old", "13"), ("replica", "13"), ("new", "17"), ("staged", "17")] {
            try write(["\(cluster)/PG_VERSION"], version)
            let directories = version == "13" ? ["base/5", oldSpace] : ["base/6", newSpace]
            for name in directories + ["global"] { try FileTree.create(root.appending("\(cluster)/\(name)")) }
        }
        for (old, new) in [
            ("base/5/100", "base/6/200"), ("base/5/100.1", "base/6/200.1"), ("base/5/100_vm", "base/6/200_vm"),
            ("\(oldSpace)/101", "\(newSpace)/201"), ("base/5/102", "base/6/202"),
        ] {
            try write(["old/\(old)"])
            try #require(link("\(root)/old/\(old)", "\(root)/new/\(new)") == 0)
        }
        try write(["old/base/5/1259", "new/base/6/1259", "old/base/5/102_init", "new/base/6/202_init"])
    }

    deinit { try? FileTree.remove(root) }

    private func write(_ names: [String], _ text: String = "", at seconds: Int = 1000) throws {
        for name in names {
            try FileTree.create(root.appending(name).removingLastComponent())
            try AtomicFile.write(root.appending(name), text)
            try setTime(of: name, to: seconds)
        }
    }

    private func setTime(of name: String, to seconds: Int) throws {
        try #require(utimes("\(root)/\(name)", Array(repeating: timeval(tv_sec: seconds, tv_usec: 0), count: 2)) == 0)
    }

    private func findRelations() throws -> KeptRelations {
        try write(["shutdown"], at: 2000)
        try write(["now"], at: 3000)
        return try KeptRelations(
            from: root.appending("old"), to: root.appending("new"),
            unmodifiedSince: try #require(FileStamp(root.appending("shutdown"))),
            now: try #require(FileStamp(root.appending("now"))))
    }

    private func linkReplica() throws {
        try findRelations().write(to: root.appending("map"))
        try KeptRelations(reading: root.appending("map")).link(
            from: root.appending("replica"), to: root.appending("staged"))
    }

    @Test func `catalogs and init forks are not kept files`() throws {
        #expect(
            try findRelations().keptFiles == [
                "base/6/200", "base/6/200.1", "base/6/200_vm", "\(newSpace)/201", "base/6/202",
            ])
    }

    @Test func `a replica links the forks and segments that it has`() throws {
        let own = ["100", "100_fsm", "100.1", "100.2", "1001", "102_init", "1259"].map { "replica/base/5/\($0)" }
        try write(own + ["replica/\(oldSpace)/101"])
        try linkReplica()
        #expect(
            try FileReading.entryNames(in: root.appending("staged/base/6")) == ["200", "200.1", "200.2", "200_fsm"])
        #expect(
            FileReading.areSameFile(root.appending("replica/\(oldSpace)/101"), root.appending("staged/\(newSpace)/201"))
        )
    }

    @Test func `a missing relation is an error`() throws {
        try write(["replica/base/5/100", "replica/\(oldSpace)/101_fsm"])
        #expect(throws: FileError.self) { try linkReplica() }
    }

    @Test func `a change after the shutdown is an error, but a time in the future is not`() throws {
        try setTime(of: "new/base/6/200.1", to: 2001)
        #expect(throws: FileError.self) { try findRelations() }
        try setTime(of: "new/base/6/200.1", to: 3001)
        #expect(try findRelations().keptFiles.contains("base/6/200.1"))
    }

    @Test func `a segment that the old cluster lacks is an error`() throws {
        try write(["new/base/6/200.2"])
        #expect(throws: FileError.self) { try findRelations() }
    }

    @Test func `a map cannot name a path outside the data directory`() throws {
        try write(["map"], "base/5/100 ../outside\n")
        #expect(throws: FileError.self) { try KeptRelations(reading: root.appending("map")) }
    }
}

@Suite struct ControlFingerprintTests {
    private func fingerprint(_ changes: [String: String]) -> ControlFingerprint {
        let lines = [
            ("Database system identifier", "7000000000000000001"), ("Database cluster state", "shut down in recovery"),
            ("pg_control last modified", "1"), ("Latest checkpoint location", "0/3000028"),
            ("Latest checkpoint's TimeLineID", "2"), ("Latest checkpoint's NextXID", "0:800"),
            ("Time of latest checkpoint", "1"), ("Backup start location", "0/0"), ("Data page checksum version", "1"),
        ]
        return ControlFingerprint(lines: lines.map { ($0.0, changes[$0.0] ?? $0.1) })
    }

    private var primary: [String] { fingerprint(["Database cluster state": "shut down"]).values }

    @Test func `a replica that stopped at the final checkpoint qualifies`() throws {
        try fingerprint(["pg_control last modified": "2"]).requireReplica(matching: primary)
        #expect(throws: JobFailure.self) { try fingerprint([:]).requireReplica(matching: []) }
    }

    @Test(arguments: [
        ("Database cluster state", "in archive recovery"), ("Database cluster state", "shut down"),
        ("Database system identifier", "7000000000000000002"), ("Latest checkpoint location", "0/2000028"),
        ("Latest checkpoint's TimeLineID", "1"), ("Latest checkpoint's NextXID", "0:799"),
        ("Time of latest checkpoint", "2"), ("Backup start location", "0/2000028"), ("Data page checksum version", "0"),
    ])
    func `any difference disqualifies it, and is named`(label: String, value: String) {
        let failure = #expect(throws: JobFailure.self) {
            try fingerprint([label: value]).requireReplica(matching: primary)
        }
        #expect(failure?.explanation.contains(value) == true)
    }
}
