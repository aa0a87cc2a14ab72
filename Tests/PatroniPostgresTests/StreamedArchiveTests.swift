// A WAL archive that pg_receivewal writes gets no history file for a skipped timeline ID.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct StreamedArchiveTests {
    private func withArchiver(of member: TestMember, _ body: () async throws -> Void) async throws {
        let source = "host=127.0.0.1 port=\(member.endpoint.port) user=replicator password='rep pass'"
        let archiver = Task {
            try await member.programs.run(
                "\(member.programs.binDirectory)/pg_receivewal",
                ["--synchronous", "-D", member.directory, "-d", source],
                by: soon(300))
        }
        defer { archiver.cancel() }
        try await eventually("pg_receivewal streams") { try await member.value(StreamedArchive.clientsQuery) != nil }
        try await body()
    }

    private func gap(on member: TestMember) async throws -> ClusterProblem? {
        let connection = try await SQLConnection.open(member.superuser, by: soon())
        var health = MemberHealth()
        _ = try await ServerChecks(
            name: "one", members: [], connection: connection, time: SystemClock(), deadline: soon()
        )
        .addFindings(to: &health)
        await connection.close()
        return health.problems.first { $0.code == .timelineGap }
    }

    @Test func `IDs are skipped for another site unless an archive might be streamed`() async throws {
        let member = try TestMember("one") { $0.parameters["archive_mode"] = "on" }
        try await withMembers(member) {
            try await member.bootstrap()
            let archiver = try await member.database().server.archiver
            #expect(await archiver.canSkipTimelines(by: soon()))
            try await member.value("CREATE ROLE barman LOGIN REPLICATION")
            for (command, expected) in [("", false), ("/bin/true", false), (" exit 0; ", false), ("test -f %p", true)] {
                try await member.value("ALTER SYSTEM SET archive_command = '\(command)'")
                try await member.value("SELECT pg_reload_conf()")
                try await eventually("the reload") { try await member.value("SHOW archive_command") == command }
                #expect(await archiver.canSkipTimelines(by: soon()) == expected, "\(command)")
            }
            try await withArchiver(of: member) {
                #expect(await !archiver.canSkipTimelines(by: soon()))
                #expect(await archiver.streamingReplicaNames(by: soon()).isEmpty)
            }
        }
    }

    @Test func `skipped IDs are reported while an archiver streams, until the operator confirms them`() async throws {
        try await withReplicatingPair { old, new in
            #expect(try await old.value(StreamedArchive.clientsQuery) == nil, "a replica is not an archiver")
            let (wal, skipped) = (new.server.files.walDirectory, [Timeline(2), Timeline(3)])
            try SkippedTimelines.writePlaceholders(for: skipped, parentTimeline: Timeline(1), in: wal)
            // The test's user might differ from the server's.
            for timeline in skipped { chmod(HistoryFile.path(of: timeline, in: wal).string, 0o644) }
            try await new.promote()
            #expect(try await gap(on: new) == nil)
            try await withArchiver(of: new) {
                let problem = try #require(try await gap(on: new))
                #expect(problem.code == .timelineGap)
                #expect(problem.advice.contains(": 00000002.history, 00000003.history."))
                #expect(problem.advice.contains("patroni.archived_timeline_gap=3"))

                try await new.value("ALTER ROLE admin SET patroni.archived_timeline_gap = 2")
                #expect(try await gap(on: new)?.advice.contains(": 00000003.history.") == true)
                try await new.value("ALTER ROLE admin SET patroni.archived_timeline_gap = 3")
                #expect(try await gap(on: new) == nil)
            }
        }
    }
}
