// Files: written whole or not at all, read with a bound, removed without following links.

import Glibc
import PatroniPlatform
import SystemPackage
import Testing

@Suite("Files") struct FileTests {
    let directory: TemporaryDirectory
    var path: String { directory.path }

    init() throws { directory = try TemporaryDirectory() }

    @Test func `a file is replaced whole, with its mode, and nothing else is left`() throws {
        try AtomicFile.write(FilePath(path + "/a"), "old", mode: 0o644)
        try AtomicFile.write(FilePath(path + "/a"), "new", mode: 0o600)
        #expect(try FileReading.text(FilePath(path + "/a")) == "new")
        #expect(try FileReading.entryNames(in: FilePath(path)) == ["a"])
        var info = stat()
        #expect(stat(path + "/a", &info) == 0)
        #expect(info.st_mode & 0o777 == 0o600)
    }

    @Test(
        arguments: [
            (Array("Müller\r\n".utf8), "Müller\r\n"), (Array("\u{FEFF}a".utf8), "a"), ([0x4D, 0xFC], nil),
            ([0xFF, 0xFE, 0x61, 0], nil), ([0x61, 0, 0x62, 0], nil),
        ] as [([UInt8], String?)])
    func `a user's file must be UTF-8`(bytes: [UInt8], text: String?) throws {
        try AtomicFile.write(FilePath(path + "/a"), bytes)
        #expect((try? FileReading.userText(FilePath(path + "/a"))) == text)
    }

    @Test func `an error names the file and the system's reason`() {
        let error = #expect(throws: FileError.self) { try FileReading.text(FilePath(path + "/none")) }
        #expect(error?.description == "could not open \"\(path)/none\": No such file or directory")
        #expect(error?.isNotFound == true)
        #expect(throws: FileError.self) { try AtomicFile.write(FilePath(path + "/none/a"), "x") }
    }

    @Test func `reading is bounded`() throws {
        try AtomicFile.write(FilePath(path + "/a"), [UInt8](repeating: 65, count: 1000))
        #expect(try FileReading.bytes(FilePath(path + "/a"), limit: 1000).count == 1000)
        let error = #expect(throws: FileError.self) { try FileReading.bytes(FilePath(path + "/a"), limit: 999) }
        #expect(error?.cause == .largerThan(999))
        #expect(throws: FileError.self) { try FileReading.bytes("/dev/zero", limit: 100_000) }
    }

    @Test func `a part of a file is read wherever it lies`() throws {
        try AtomicFile.write(FilePath(path + "/a"), Array(0..<100))
        #expect(try FileReading.readRange(of: FilePath(path + "/a"), from: 10, count: 3) == [10, 11, 12])
        #expect(try FileReading.readRange(of: FilePath(path + "/a"), from: 98, count: 3) == [98, 99])
        #expect(try FileReading.readRange(of: FilePath(path + "/a"), from: 200, count: 3).isEmpty)
    }

    @Test func `removing a tree never leaves it through a link`() throws {
        try FileTree.create(FilePath(path + "/outside/deep"))
        try AtomicFile.write(FilePath(path + "/outside/kept"), "x")
        try FileTree.create(FilePath(path + "/tree/a/b"))
        try AtomicFile.write(FilePath(path + "/tree/a/b/file"), "x")
        #expect(symlink(path + "/outside", path + "/tree/a/link") == 0)
        #expect(symlink(path + "/nowhere", path + "/tree/dangling") == 0)
        try FileTree.removeContents(FilePath(path + "/tree"))
        #expect(try FileReading.entryNames(in: FilePath(path + "/tree")).isEmpty)
        try FileTree.remove(FilePath(path + "/tree"))
        try FileTree.remove(FilePath(path + "/tree"))
        #expect(try FileReading.entryNames(in: FilePath(path)) == ["outside"])
        #expect(try FileReading.text(FilePath(path + "/outside/kept")) == "x")
    }

    @Test func `a passing file holds the last text whatever its length, and a linked copy keeps its own`() throws {
        let file = path + "/note"
        let page = String(repeating: "x", count: 4096)
        for text in ["first", "other", "a longer one", "", "short", page + "1", page + "2", "last"] {
            try AtomicFile.write(FilePath(file), text, policy: .unsynced)
            #expect(try FileReading.text(FilePath(file)) == text)
        }
        #expect(try FileReading.entryNames(in: FilePath(path)) == ["note"])
        for makeLink in [link, symlink] {
            try AtomicFile.write(FilePath(path + "/copy"), "kept")
            try DurableFile.remove(FilePath(file))
            #expect(makeLink(path + "/copy", file) == 0)
            try AtomicFile.write(FilePath(file), "news", policy: .unsynced)
            #expect(try FileReading.text(FilePath(file)) == "news")
            #expect(try FileReading.text(FilePath(path + "/copy")) == "kept")
        }
    }

    @Test func `kinds and links are told apart`() throws {
        try AtomicFile.write(FilePath(path + "/file"), "")
        #expect(symlink("file", path + "/link") == 0)
        #expect(try FileReading.kind(FilePath(path)) == .directory)
        #expect(try FileReading.kind(FilePath(path + "/link")) == .file)
        #expect(try FileReading.kind(FilePath(path + "/link"), followsLinks: false) == .link)
        #expect(try FileReading.kind(FilePath(path + "/none")) == nil)
        #expect(FileReading.linkTarget(FilePath(path + "/link")) == "file")
        #expect(FileReading.realPath(FilePath(path + "/link")) == FileReading.realPath(FilePath(path + "/file")))
    }

    @Test func `who and where we are is known`() throws {
        let user = try #require(SystemUser.current)
        #expect(user.id == geteuid())
        #expect(SystemUser.named(user.name) == user)
        #expect(SystemUser.named("no such user") == nil)
        #expect(!SystemInfo.hostName.isEmpty)
        #expect(SystemInfo.findExecutable("sh")?.ends(with: "sh") == true)
        #expect(SystemInfo.findExecutable("no-such-program") == nil)
        let port = try #require(SystemInfo.freePort())
        #expect(SystemInfo.isPortFree(port))
    }
}
