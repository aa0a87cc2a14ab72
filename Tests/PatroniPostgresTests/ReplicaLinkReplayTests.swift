// A real replica replays up to the old primary's shutdown checkpoint before it links its files.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

/// PostgreSQL 13 cannot reload `restore_command`.
@Suite(.fewAtATime, .enabled(if: installedVersion >= 140_000)) struct ReplicaLinkReplayTests {
    /// Shuts down the primary while the replica is disconnected, and leaves the replica only `restoreCommand`.
    private func shutDown(_ old: TestMember, leaving new: TestMember, with restoreCommand: String) async throws
        -> UpgradeBundle
    {
        try await new.stop()
        try await old.value("INSERT INTO t VALUES (2)")
        try await old.stop()
        try await new.startFollowing(nil)
        try await new.value("ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'")
        try await new.value("ALTER SYSTEM SET restore_command = '\(restoreCommand)'")
        try await new.value("SELECT pg_reload_conf()")
        let checkpoint = try #require(try await old.control.read(by: soon()).checkpoint)
        return UpgradeBundle(digest: "", finalCheckpoint: checkpoint, finalControlValues: [], firstSegment: "")
    }

    @Test(arguments: [true, false]) func `a slow replay continues while it makes progress`(isResponding: Bool)
        async throws
    {
        try await withReplicatingPair { old, new in
            let source = "\(old.server.files.walDirectory)/%f"
            let bundle = try await shutDown(
                old, leaving: new,
                with: """
                    test -f \(source) && mkdir ../fetching && for n in $(seq 0 15); do sleep 0.3; \
                    dd if=\(source) of=%p bs=1M skip=$n seek=$n count=1 status=none; done
                    """)
            let database = try await new.database()
            if !isResponding {
                try AtomicFile.write(new.server.files.dataDirectory.appending("pg_hba.conf"), "local all all reject\n")
                new.takeOwnership(of: ["pg_hba.conf"])
                try await new.postmaster().reload()
            }
            try await eventually("the fetch") { FileReading.exists(FilePath(new.directory + "/fetching")) }
            try await database.server.upgrader.linker.replay(to: bundle)
            try await new.stop()
            #expect(try await new.control.read(by: soon()).checkpoint == bundle.finalCheckpoint)
        }
    }

    /// PostgreSQL does not sleep between attempts that take longer than `wal_retrieve_retry_interval`.
    @Test(arguments: [("false", 20.0), ("echo missing; sleep 1; false", 100.0)])
    func `searching for missing WAL is not progress`(restoreCommand: String, seconds: Double) async throws {
        try await withReplicatingPair { old, new in
            let bundle = try await shutDown(old, leaving: new, with: restoreCommand)
            let (database, deadline) = (try await new.database(), soon(seconds))
            let failure = await #expect(throws: JobFailure.self) {
                try await database.server.upgrader.linker.replay(to: bundle)
            }
            #expect(failure?.explanation.hasPrefix("its replay has stopped") == true && time.now < deadline)
        }
    }
}
