// The fencer that a previous agent process has left.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite struct FencerGuardTests {
    @Test func `an agent without a fencer terminates the previous one`() async throws {
        let path = try #require(FileReading.realPath(FilePath(try makePostgresDirectory())))
        defer { try? FileTree.remove(path) }
        let (previous, _) = try Fencer.start(guarding: path)
        defer { previous.terminate() }
        try await eventually("the fencer has its name") { ProcessTable.entry(previous.pid)?.name == "patroni-fencer" }

        _ = FencerGuard(.off, dataDirectory: path, search: .stopped, log: Logger(label: "test"))

        try await eventually("the fencer has exited") { previous.hasExited }
    }
}
