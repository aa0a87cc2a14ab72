// A real replica that restarts with WAL that it has not replayed.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct RestartedReplicaTests {
    private func status(_ database: LocalDatabase) async -> RunningServer? {
        await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running
    }

    /// Restarts the server without rewriting its configuration, which would remove `recovery_min_apply_delay`.
    private func restart(_ member: TestMember) async throws {
        try await member.stop()
        let postmaster = try await Postmaster.start(
            ServerParameters.launchConfiguration(member.server, member.parameters), binaries: member.programs)
        try #require(await postmaster.waitUntilReady(by: soon(60)) == .ready)
    }

    @Test func `a query that blocks the replay is reported before the WAL receiver has started`() async throws {
        try await withReplicatingPair { old, new in
            // The delay holds the replay before the conflicting lock until the query has started.
            for setting in ["max_standby_archive_delay = -1", "recovery_min_apply_delay = '1h'"] {
                try await new.value("ALTER SYSTEM SET \(setting)")
            }
            try await restart(new)
            try await old.value("INSERT INTO t VALUES (2)")
            try await old.value("ALTER TABLE t ADD other int")
            let end = try #require(try await old.value("SELECT pg_current_wal_flush_lsn()"))
            try await eventually("the WAL") {
                try await new.value("SELECT pg_last_wal_receive_lsn() >= '\(end)'") == "t"
            }
            try await restart(new)

            let database = try await new.database()
            let blocking = try await SQLConnection.openAsApplication(new.superuser, by: soon())
            try await blocking.execute("BEGIN; SELECT * FROM t", by: soon())
            try await new.value("ALTER SYSTEM RESET recovery_min_apply_delay")
            try await new.value("SELECT pg_reload_conf()")
            try await eventually("the conflict") { await status(database)?.standby?.isReplayBlocked == true }
            #expect(try await new.value("SELECT pg_last_wal_receive_lsn() IS NULL") == "t")

            try await eventually("streaming") {
                await database.server.replication.terminateSessionsBlockingReplay(by: soon())
                return await status(database)?.isStreaming == true
            }
            await blocking.close()
        }
    }
}
