// Modes of the files that the agent creates in a data directory.

import Glibc
import SystemPackage
import Testing

@testable import PatroniPlatform

@Suite struct GroupAccessTests {
    @Test(arguments: [(0o700, 0o600), (0o750, 0o640)] as [(UInt32, UInt32)])
    func `files and directories follow the mode of their directory`(directoryMode: UInt32, fileMode: UInt32) throws {
        var template = Array("/tmp/group.XXXXXX".utf8CString)
        let isCreated = mkdtemp(&template) != nil
        try #require(isCreated)
        let data = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { try? FileTree.remove(FilePath(data)) }
        try FileOwnership.setMode(directoryMode, of: FilePath(data))

        try GroupAccess.createDirectory(FilePath(data + "/slot"))
        try GroupAccess.createFile(FilePath(data + "/slot/state"))
        try AtomicFile.write(FilePath(data + "/lease"), "old", policy: .unsynced)
        try AtomicFile.write(
            FilePath(data + "/lease"), "new", mode: GroupAccess.fileMode(in: FilePath(data)), policy: .unsynced)
        #expect(try FileOwnership.of(FilePath(data + "/slot"))?.mode == directoryMode)
        #expect(try FileOwnership.of(FilePath(data + "/slot/state"))?.mode == fileMode)
        #expect(try FileOwnership.of(FilePath(data + "/lease"))?.mode == fileMode)
    }
}
