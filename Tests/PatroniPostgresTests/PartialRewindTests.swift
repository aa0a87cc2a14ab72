// PostgreSQL must not start on a data directory that pg_rewind has only partly replaced.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct PartialRewindTests {
    @Test func `a rewind that fails while it copies prevents a start until the data is replaced`() async throws {
        let (old, new) = (try TestMember("old"), try TestMember("new"))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await new.clone(from: old)
            try await new.startFollowing(old)
            try await new.catchUp(with: old)
            try await new.promote()
            try await old.value("CREATE TABLE diverged ()")
            try await old.stop()

            // pg_rewind truncates the target's files before it fetches their contents.
            let unreadable = new.server.files.dataDirectory.appending("unreadable")
            try AtomicFile.write(unreadable, "text", mode: 0)
            guard case .failed(let reason, _) = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon())
            else {
                throw JobFailure("the rewind did not fail")
            }
            #expect(reason.contains("unreadable"))
            let server = try await old.database().server
            let failure = await #expect(throws: JobFailure.self) {
                try await server.postmaster.start(.standby(.nobody), timeout: .seconds(20))
            }
            #expect(failure == ServerLauncher.partialRewindFailure)

            try FileTree.remove(unreadable)
            try FileTree.remove(old.server.files.dataDirectory)
            try await old.clone(from: new)
            #expect(!PartialRewindMarker(dataDirectory: old.server.files.dataDirectory).check())
            #expect(!FileReading.exists(old.server.files.dataDirectory.appendingSuffix(".rewinding")))
        }
    }
}
