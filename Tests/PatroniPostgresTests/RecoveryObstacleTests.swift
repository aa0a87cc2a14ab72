// What a power failure or a full volume leaves behind does not keep a member down.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniPostgres

@Suite("Obstacles to recovery", .fewAtATime) struct RecoveryObstacleTests {
    @Test func `blank lock files are removed, but never those of a running server`() async throws {
        try await withServer { server in
            let files = BlankLockFiles(dataDirectory: FilePath(server.data))
            let pidFile = server.data + "/postmaster.pid"
            let sockets = BlankLockFiles.socketLocks(
                in: "@abstract, \"\(server.directory)\"", port: server.settings.port)
            try await server.write(pidFile, "")
            try await server.write(try #require(sockets.first).string, String(repeating: "\0", count: 60))
            #expect(await files.remove(socketLocks: sockets) == [FilePath(pidFile)] + sockets)

            let postmaster = try await server.start()
            #expect(await files.remove(socketLocks: sockets) == [])
            try await server.write(pidFile, "")
            #expect(await files.remove(socketLocks: sockets) == [])
            #expect(await postmaster.stop(.immediate, by: soon()) == .stopped)
        }
    }

    @Test func `a replica is cloned and streams although the pgpass file cannot be written`() async throws {
        let primary = try TestMember("primary")
        let replica = try TestMember("replica") { $0.passfile = $0.dataDirectory.appendingSuffix(".missing/pgpass") }
        try await withMembers(primary, replica) {
            try await primary.bootstrap()
            try await replica.clone(from: primary)
            try await replica.startFollowing(primary)
            try await replica.catchUp(with: primary)
            let fallback = Passfile.fallbackPath(replica.server.files)
            #expect(ServerFileWriter.permissions(fallback) == 0o600)
            #expect(try !FileReading.text(replica.server.files.mainConfigurationFile).contains("rep pass"))

            try FileTree.create(replica.server.settings.passfile.parent)
            let recovery = RecoveryConfiguration.following(primary.endpoint, replica.server, useSlots: false)
            let change = try await replica.configuration.apply(
                DesiredConfiguration(parameters: replica.parameters, recovery: recovery))
            #expect(change.needsReload && FileReading.exists(replica.server.settings.passfile))
            #expect(!FileReading.exists(fallback))
        }
    }

    @Test func `a replica that waits for the rest of a torn record streams once it is erased`() async throws {
        let (old, new) = (try TestMember("old"), try TestMember("new"))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await new.clone(from: old)
            try await new.startFollowing(old)
            try await old.value("SELECT pg_logical_emit_message(true, 'x', repeat('x', 17000000))")
            let last = try #require(try await old.value("SELECT pg_walfile_name(pg_current_wal_lsn())"))
            try await new.catchUp(with: old)
            // As if the volume had been too full for the segment with the end of the record.
            for member in [new, old] {
                try await member.crash()
                try DurableFile.remove(FilePath("\(member.server.files.walDirectory)/\(last)"))
            }
            try await new.startFollowing(nil)
            try await new.promote()
            try await old.startFollowing(new)

            let inspection = ServerInspector(old.server.settings, .heartbeat)
            var found: TornRecord?
            try await eventually("the replica to request the missing segment") {
                found = await TornRecord.find(
                    on: try await inspection.queryRunningServer(by: soon()), segmentSize: 16 << 20,
                    leader: old.server.settings.replicationConnection(to: new.endpoint), by: soon())
                return found != nil
            }
            // A WAL receiver that is ahead of its upstream can ignore a fast shutdown for `wal_receiver_timeout`.
            try await old.stop(.immediate)
            try #require(found).erase(in: old.server.files.walDirectory)
            try await old.startFollowing(new)
            try await old.catchUp(with: new)
        }
    }

    @Test func `an error that rejects every client is not blamed on the agent's login`() async throws {
        try await withServer { server in
            _ = try await server.start([("session_preload_libraries", "no_such_library")])
            let report = await WriteProbe(settings: server.settings).run(by: soon())
            #expect(report?.isBlocked == true)
            guard case .connectionRefused(let message)? = report?.outcome else {
                Issue.record("unexpected report: \(String(describing: report))")
                return
            }
            #expect(message.contains("no_such_library"))
        }
    }
}
