// When an archiver counts as stalled.

import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniPostgres

@Suite struct ArchiverProgressTests {
    @Test func `an archiver is stalled while the same segment waits for ten seconds`() async throws {
        let directory = FilePath(try makePostgresDirectory())
        defer { try? FileTree.remove(directory) }
        let files = ["00000002.history", "000000020000000000000001", "000000020000000000000002"].map {
            directory.appending($0 + ".ready")
        }
        for file in files { try AtomicFile.write(file, "") }
        let (progress, start) = (ArchiverProgress(statusDirectory: directory, time: time), time.now + .seconds(3600))
        func isStalled(after seconds: Int) async -> Bool {
            await progress.sample(at: start + .seconds(seconds))
            return progress.isStalled()
        }

        #expect(await !isStalled(after: 0))
        #expect(await isStalled(after: 10))
        try FileTree.remove(files[1])
        #expect(await !isStalled(after: 12))
        try FileTree.remove(files[2])
        #expect(await !isStalled(after: 30))
    }
}
